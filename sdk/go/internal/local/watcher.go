package local

import (
	"context"
	"errors"
	"slices"
	"time"

	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/clock"
	"example.org/conclave/sdk/go/internal/transport"
)

const (
	// A node that has missed two checks is given up.
	maxSilence  = 1100 * time.Millisecond
	reopenPause = 50 * time.Millisecond
	roundPause  = 250 * time.Millisecond
	// For this long after their last check, uses outlast a limit. A withdrawal then still takes less than two seconds.
	limitGrace = time.Second
)

type watcher struct {
	cache *cache
	group *group
	link  *transport.Link

	lastCheck      clock.Instant
	failures       []error // Those of the present round over the nodes.
	hasFailedRound bool
}

// watch keeps a WatchKeys stream open while the group has uses.
func watch(cache *cache, group *group) {
	ctx := cache.background.Cluster.Context()
	w := watcher{cache: cache, group: group, link: cache.background.NewLink(), lastCheck: clock.Now()}

	for {
		uses := cache.usesToWatch(group)
		if len(uses) == 0 {
			return
		}

		pause := reopenPause
		if err := w.follow(ctx, uses); err != nil {
			pause = w.handleFailure(uses, err)
		}
		if !transport.Sleep(ctx, pause) {
			return
		}
	}
}

// follow applies the checks of a stream until it ends, or until the group or the credentials change.
func (w *watcher) follow(ctx context.Context, uses []*use) error {
	openTimeout := maxSilence
	if w.hasFailedRound {
		openTimeout *= 2
	}

	opened := clock.Now()
	isFirst := true
	for check, err := range w.link.Watch(ctx, watchRequest(uses), openTimeout, maxSilence) {
		if err != nil {
			return err
		}
		w.failures = nil
		w.hasFailedRound = false
		w.lastCheck = clock.Now()

		// A response that has waited in a buffer must not count as recent.
		checked := min(w.lastCheck, opened+time.Duration(check.CheckedAfterMs)*time.Millisecond)
		w.cache.confirm(uses, check, checked)

		// Waiting for the second check limits how often a client opens streams.
		hasNewUse, isEmpty := w.cache.stateOf(w.group)
		if (hasNewUse && !isFirst) || isEmpty || !w.link.IsCurrent() {
			break
		}
		isFirst = false
	}
	return nil
}

// handleFailure returns the pause before the next stream.
func (w *watcher) handleFailure(uses []*use, err error) time.Duration {
	if w.link.RecoversFrom(err) {
		return 0
	}

	w.link.MoveToNextNode()
	w.failures = append(w.failures, err)
	if isInconclusive(err) && len(w.failures) < w.cache.background.Cluster.NodeCount() {
		return 0
	}

	// A client that reaches the cluster keeps no key that it cannot watch.
	pause := roundPause
	switch {
	case !isInconclusive(err):
		w.cache.withdraw(uses, dropTenants)
	case errors.Is(errors.Join(w.failures...), conclaveerr.RateLimited):
		if clock.Now() >= w.lastCheck+limitGrace {
			w.cache.reloader.backOff()
			w.cache.withdraw(uses, reloadTenants)
			w.lastCheck = clock.Now()
		}
	case !w.hasFailedRound:
		// Behind one address, a round is one node, and a pause would delay the withdrawals of the next.
		pause = reopenPause
	}

	w.failures = nil
	w.hasFailedRound = true
	return pause
}

// checkNow applies one immediate check to each list of uses, and returns those that no node has checked.
func checkNow(ctx context.Context, cache *cache, streams [][]*use, timeout time.Duration) []*use {
	link := cache.background.NewLink()

	for failures := 0; len(streams) > 0 && failures < cache.background.Cluster.NodeCount(); {
		check, err := firstCheck(ctx, link, streams[0], timeout)
		switch {
		case err == nil:
			cache.restrict(streams[0], check)
		case isInconclusive(err) || link.RecoversFrom(err):
			failures++
			link.MoveToNextNode()
			continue
		default:
			cache.withdraw(streams[0], dropTenants)
		}
		streams = streams[1:]
	}
	return slices.Concat(streams...)
}

func firstCheck(ctx context.Context, link *transport.Link, uses []*use, timeout time.Duration) (*v1.WatchKeysAnswer, error) {
	for check, err := range link.Watch(ctx, watchRequest(uses), timeout, maxSilence) {
		return check, err
	}
	return nil, conclaveerr.New(conclaveerr.Unreachable, "the stream has ended without a check", "try another node")
}

func watchRequest(uses []*use) *v1.WatchKeysRequest {
	request := &v1.WatchKeysRequest{}
	for _, use := range uses {
		request.Items = append(request.Items, use.item)
	}
	return request
}

// isInconclusive reports whether an error leaves open whether a key may be used.
func isInconclusive(err error) bool {
	reason := conclaveerr.ReasonOf(err)
	return reason.Unavailable() || reason == conclaveerr.RateLimited || reason == conclaveerr.Interrupted
}
