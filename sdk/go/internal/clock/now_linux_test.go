package clock

import (
	"testing"
	"time"
)

func TestSleepCountsAtOnceButASetClockDoesNot(t *testing.T) {
	var boot Instant
	clock := bootClock{read: func() Instant { return boot }}

	for _, step := range []struct {
		event                       string
		monotonic, wall, boot, want time.Duration
	}{
		{"start", 0, 0, time.Hour, time.Hour},
		{"an hour of sleep", 0, time.Hour, 2 * time.Hour, 2 * time.Hour},
		{"the wall clock is set forward", 0, 9 * time.Hour, 2 * time.Hour, 2 * time.Hour},
		{"sleep that the wall clock misses", readingLifetime, 9 * time.Hour, 3 * time.Hour, 3 * time.Hour},
		{"the system call fails", time.Hour, 10 * time.Hour, 0, 4 * time.Hour},
	} {
		boot = step.boot
		if got := clock.at(step.monotonic, step.wall); got.Round(time.Hour) != step.want {
			t.Errorf("%s: got %v, want %v", step.event, got, step.want)
		}
	}
}
