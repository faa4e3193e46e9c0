package transport

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// Sleep reports whether the time has passed before the context ended.
func Sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}

func timeLeft(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return max(time.Until(deadline), 0)
}

// A semaphore admits as many goroutines as its capacity.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting behind other calls: %w", ctx.Err())
	}
}

func (s semaphore) release() { <-s }

// A moment is the last time at which something happened. It is safe for concurrent use.
type moment struct{ at atomic.Pointer[time.Time] }

func (m *moment) setToNow() {
	now := time.Now()
	m.at.Store(&now)
}

func (m *moment) isWithin(duration time.Duration) bool {
	at := m.at.Load()
	return at != nil && time.Since(*at) < duration
}
