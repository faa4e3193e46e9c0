package local

import (
	"context"
	"sync"
	"time"

	"example.org/conclave/sdk/go/internal/clock"
	"example.org/conclave/sdk/go/internal/transport"
)

const (
	firstReloadPause = time.Second
	maxReloadPause   = 30 * time.Second
	// A failure this long after the last pause begins with the first pause again.
	reloadPauseReset = time.Minute
)

// reloader fetches outdated branch keys again, so that their tenants stay loaded for an outage.
type reloader struct {
	cache *cache

	// The cache's mutex may be held while this one is taken, but not the reverse.
	mutex       sync.Mutex
	queue       map[tenant]bool
	isRunning   bool
	pause       time.Duration
	pausedUntil clock.Instant
}

func (r *reloader) add(tenants []tenant) {
	r.mutex.Lock()
	defer r.mutex.Unlock()

	if r.queue == nil {
		r.queue = map[tenant]bool{}
	}
	for _, tenant := range tenants {
		r.queue[tenant] = true
	}

	if len(r.queue) > 0 && !r.isRunning {
		r.isRunning = true
		go r.run(r.cache.background.Cluster.Context())
	}
}

// backOff begins a pause, unless one is running.
func (r *reloader) backOff() {
	r.mutex.Lock()
	defer r.mutex.Unlock()

	now := clock.Now()
	if now < r.pausedUntil {
		return
	}

	if now >= r.pausedUntil+reloadPauseReset {
		r.pause = 0
	}
	r.pause = min(max(2*r.pause, firstReloadPause), maxReloadPause)
	r.pausedUntil = now + r.pause
}

func (r *reloader) run(ctx context.Context) {
	for transport.Sleep(ctx, r.remainingPause()) {
		tenants := r.takeQueue()
		if len(tenants) == 0 {
			return
		}

		if failed := r.reload(ctx, tenants); len(failed) > 0 {
			r.backOff()
			r.add(failed)
		}
	}
}

// reload returns the tenants to try again.
func (r *reloader) reload(ctx context.Context, tenants map[tenant]bool) []tenant {
	var missing []need
	for tenant := range tenants {
		if !r.cache.has(tenant) {
			missing = append(missing, need{tenant, toRead})
		}
	}

	grants, err := r.cache.fetch(ctx, r.cache.background, missing)

	var failed []tenant
	for _, need := range missing {
		if isInconclusive(err) || isInconclusive(grants[need].refusal) {
			failed = append(failed, need.tenant)
		}
	}
	return failed
}

func (r *reloader) remainingPause() time.Duration {
	r.mutex.Lock()
	defer r.mutex.Unlock()

	return r.pausedUntil - clock.Now()
}

// takeQueue empties the queue. If it was empty, the goroutine must end.
func (r *reloader) takeQueue() map[tenant]bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()

	tenants := r.queue
	r.queue = nil
	r.isRunning = len(tenants) > 0
	return tenants
}
