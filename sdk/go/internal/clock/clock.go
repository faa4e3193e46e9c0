// Package clock measures time that includes the machine's sleep, so that a cached key expires on a suspended laptop.
// Go's monotonic clock stops during sleep on Linux and macOS.
package clock

import (
	"sync"
	"time"
)

// Instant is the time since an arbitrary start.
type Instant = time.Duration

// The two clocks of a reading are not read at the same moment, so a smaller difference is noise.
const minSleep = 100 * time.Millisecond

var (
	start    = time.Now()
	observed sleepCounter
)

// estimate stands in for a system clock that counts sleep.
func estimate() Instant {
	observed.Lock()
	defer observed.Unlock()

	return observed.advance(sinceStart())
}

func sinceStart() (monotonic, wall time.Duration) {
	now := time.Now()
	return now.Sub(start), time.Duration(now.UnixNano() - start.UnixNano())
}

// sleepCounter takes each forward jump of the wall clock for sleep. A backward jump never extends the life of a key.
type sleepCounter struct {
	sync.Mutex
	gap   time.Duration
	slept time.Duration
}

func (c *sleepCounter) advance(monotonic, wall time.Duration) Instant {
	if jump := wall - monotonic - c.gap; jump.Abs() >= minSleep {
		c.gap += jump
		c.slept += max(jump, 0)
	}
	return monotonic + c.slept
}
