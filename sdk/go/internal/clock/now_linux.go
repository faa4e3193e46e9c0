package clock

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

const (
	// CLOCK_BOOTTIME of <linux/time.h>.
	clockBoottime = 7
	// Go reads that clock with a real system call, which costs a seventh of an encryption, so a reading serves this long.
	readingLifetime = 10 * time.Millisecond
)

var (
	system = bootClock{read: boottime}
	// A sandbox may refuse the system call.
	hasBoottime = boottime() > 0
)

// Now returns the present instant. It never decreases.
func Now() Instant {
	if !hasBoottime {
		return estimate()
	}
	return system.at(sinceStart())
}

// bootClock adds to the monotonic clock how far CLOCK_BOOTTIME is ahead of it.
type bootClock struct {
	read func() Instant
	last atomic.Pointer[reading]
}

type reading struct {
	monotonic, wall, offset time.Duration
}

func (c *bootClock) at(monotonic, wall time.Duration) Instant {
	for {
		// Sleep moves the wall clock, so the first call after it takes a new reading.
		last := c.last.Load()
		if last != nil && monotonic-last.monotonic < readingLifetime && (wall-last.wall).Abs() < readingLifetime {
			return monotonic + last.offset
		}

		// A delay between the two clocks only makes the offset too small, so the largest is the best.
		next := &reading{monotonic, wall, c.read() - time.Since(start)}
		if last != nil {
			next.offset = max(next.offset, last.offset)
		}
		c.last.CompareAndSwap(last, next)
	}
}

// boottime returns 0 if the system call fails.
func boottime() Instant {
	var now syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return Instant(now.Nano())
}
