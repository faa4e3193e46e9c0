package transport

import (
	"bytes"
	"context"
	"net/http"
	"time"
)

const (
	// With one node in three down and a balancer that picks at random, fewer than one search in 6,000 fails.
	searchConnections = 8
	// The next connection is opened when the previous ones have finished, or have taken this long.
	searchStagger = 100 * time.Millisecond
	// How long a search waits after opening its last connection. A node responds within 750 ms.
	searchPatience = 2 * time.Second
	// The minimum interval between searches that find nothing.
	searchPause = time.Second
	// The most calls that search at once. Many that fail together must not flood a busy node with handshakes.
	maxSearches = 4
)

// health is what a health check has found, from worst to best.
type health int

const (
	silent health = iota
	notReady
	awaitingQuorum
	ready
)

// findReady looks for a ready node behind the address, and leaves the connection to it in the pool.
func (n *node) findReady(ctx context.Context) health {
	if n.searchFailedAt.isWithin(searchPause) {
		return silent
	}

	best := n.search(ctx, func(best health, _ time.Duration) bool { return best == ready })
	if best < awaitingQuorum && ctx.Err() == nil {
		n.searchFailedAt.setToNow()
	}
	return best
}

// search checks new connections until isEnough, which gets the time since the last one was opened, or 0 before that.
func (n *node) search(ctx context.Context, isEnough func(best health, sinceLast time.Duration) bool) health {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan health, searchConnections)
	var best health
	var started, finished int
	var startedAt time.Time

	for finished < searchConnections && ctx.Err() == nil {
		if started < searchConnections && (finished == started || time.Since(startedAt) >= searchStagger) {
			started++
			startedAt = time.Now()
			go func(turn int) { results <- n.checkNewConnection(ctx, turn) }(started)
		}

		select {
		case found := <-results:
			finished++
			best = max(best, found)
		case <-time.After(searchStagger):
		}

		var sinceLast time.Duration
		if started == searchConnections {
			sinceLast = time.Since(startedAt)
		}
		if isEnough(best, sinceLast) || sinceLast > searchPatience {
			break
		}
	}
	return best
}

func (n *node) checkNewConnection(ctx context.Context, turn int) health {
	conn, err := n.pool.connect(ctx, turn)
	if err != nil {
		return silent
	}
	return n.checkConnection(ctx, conn)
}

// checkHealth also returns how long the check took, without the time to connect.
func (n *node) checkHealth(ctx context.Context, timeout time.Duration) (health, time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	conn, err := n.connection(ctx, attemptRules{connectTimeout: timeout})
	if err != nil {
		return silent, 0
	}

	began := time.Now()
	found := n.checkConnection(ctx, conn)
	return found, time.Since(began)
}

// checkConnection puts the connection into the pool if its node is ready, and otherwise closes it.
func (n *node) checkConnection(ctx context.Context, conn *connection) health {
	response, body, err := conn.roundTrip(ctx, request{method: http.MethodGet, path: "/readyz"})
	if err == nil && response.StatusCode == http.StatusOK {
		n.pool.giveBack(conn, response)
		return ready
	}

	conn.close()
	switch {
	case err != nil:
		return silent
	case bytes.Contains(body, []byte("no_quorum")) || bytes.Contains(body, []byte("catching_up")):
		return awaitingQuorum
	}
	return notReady
}
