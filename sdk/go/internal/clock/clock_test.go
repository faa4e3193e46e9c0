package clock

import (
	"testing"
	"time"
)

func TestSleepCountsEvenAfterTheWallClockWasSetBack(t *testing.T) {
	var counter sleepCounter
	for _, step := range []struct {
		event                 string
		monotonic, wall, want time.Duration
	}{
		{"running", 1_000, 1_000, 1_000},
		{"noise", 2_000, 2_001, 2_000},
		{"a minute of sleep", 3_000, 63_000, 63_000},
		{"the wall clock is set back", 4_000, -500_000, 64_000},
		{"another minute of sleep", 4_000, -440_000, 124_000},
	} {
		got := counter.advance(step.monotonic*time.Millisecond, step.wall*time.Millisecond)
		if want := step.want * time.Millisecond; got != want {
			t.Errorf("%s: got %v, want %v", step.event, got, want)
		}
	}
}

func TestBothClocksAdvance(t *testing.T) {
	const pause = 5 * time.Millisecond
	for name, now := range map[string]func() Instant{"Now": Now, "estimate": estimate} {
		before := now()
		time.Sleep(pause)
		if elapsed := now() - before; elapsed < pause || elapsed > time.Minute {
			t.Errorf("%s advanced by %v in %v", name, elapsed, pause)
		}
	}
}
