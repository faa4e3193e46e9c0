package transport

import (
	"context"
	"errors"
	"slices"
	"time"
)

const (
	// How long a node may be silent during a call before the checks begin.
	quietTime = 500 * time.Millisecond
	// How long the call's own node has after the last check began. After an election, all nodes respond at about once.
	graceTime = 300 * time.Millisecond
	// A node that runs responds to a health check within 750 ms.
	livenessTimeout = time.Second
	verdictPoll     = 50 * time.Millisecond
)

var errNodeHangs = errors.New("the node does not respond, but another one is ready")

// cancelIfHung returns a context that ends with errNodeHangs if the call should move to another node.
//
// A timeout cannot tell a slow call from a dead node, and HTTP/1.1 allows no health check on a busy connection. A slow
// call therefore checks other connections, and moves only if they lead to a ready node but never to its own.
func (n *node) cancelIfHung(ctx context.Context, own *peer, patience time.Duration) (watched context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	sentAt := time.Now()

	checks := time.AfterFunc(max(quietTime, patience), func() {
		// The longer a call has waited at a healthy node, the less often it checks.
		for ctx.Err() == nil && !n.isHung(ctx, own, max(quietTime, time.Since(sentAt)/4)) {
			Sleep(ctx, verdictPoll)
		}
		cancel(errNodeHangs)
	})

	return ctx, func() {
		checks.Stop()
		cancel(nil)
	}
}

func (n *node) isHung(ctx context.Context, own *peer, quiet time.Duration) bool {
	last := n.pool.lastResponseOf(own)
	if time.Since(last) < quiet {
		return false
	}
	if own.foundHungAt.isWithin(quietTime) {
		return true
	}

	if !own.checking.TryLock() {
		return false
	}
	defer own.checking.Unlock()

	hasResponded := func() bool { return n.pool.lastResponseOf(own).After(last) }
	if n.isAnotherReady(ctx, hasResponded) && !hasResponded() && ctx.Err() == nil {
		own.foundHungAt.setToNow()
		return true
	}

	// The pause holds back the checks of all calls.
	Sleep(ctx, graceTime)
	return false
}

// isAnotherReady gives the call's own node the chance to respond first.
func (n *node) isAnotherReady(ctx context.Context, hasResponded func() bool) bool {
	if n.cluster.hasOneAddress() {
		return ready == n.search(ctx, func(best health, sinceLast time.Duration) bool {
			return hasResponded() || best == ready && sinceLast >= graceTime
		})
	}

	healthOf := func(checked *node) health {
		found, _ := checked.checkHealth(ctx, livenessTimeout)
		return found
	}
	return healthOf(n) == silent && slices.ContainsFunc(n.cluster.nodes, func(other *node) bool {
		return other != n && healthOf(other) == ready
	})
}
