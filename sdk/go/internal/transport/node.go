package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

// A node is one address of a cluster.
type node struct {
	cluster                     *Cluster
	address                     string
	pool                        *pool
	calls, handshakes, searches semaphore

	streams        atomic.Int64
	streamFailedAt moment
	searchFailedAt moment
}

// attemptRules says how an attempt gets its connection, and when it gives up early.
type attemptRules struct {
	// The node may be closing an idle connection, which would make the outcome unknown.
	needsNewConnection bool
	connectTimeout     time.Duration
	// For how long the attempt stays with a node that seems to hang.
	patience time.Duration
}

func newNode(cluster *Cluster, address string) *node {
	return &node{
		cluster:    cluster,
		address:    address,
		pool:       &pool{address: address, credentials: cluster.Credentials},
		calls:      make(semaphore, maxConnections),
		handshakes: make(semaphore, maxHandshakes),
		searches:   make(semaphore, maxSearches),
	}
}

// post sends a request once, and returns the body of a successful response. The context must have a deadline.
func (n *node) post(ctx context.Context, r request, rules attemptRules) ([]byte, *failure) {
	if err := n.calls.acquire(ctx); err != nil {
		return nil, n.notConnected(err)
	}
	defer n.calls.release()

	conn, err := n.connection(ctx, rules)
	if err != nil {
		return nil, n.notConnected(err)
	}

	r.header.Set("Connect-Timeout-Ms", strconv.FormatInt(timeLeft(ctx).Milliseconds()+1, 10))
	sentAt := time.Now()
	watched, stop := n.cancelIfHung(ctx, conn.peer, rules.patience)
	response, body, err := conn.roundTrip(watched, r)
	stop()

	switch {
	case err != nil && errors.Is(ctx.Err(), context.Canceled),
		err != nil && ctx.Err() != nil && n.pool.lastResponseOf(conn.peer).After(sentAt):
		// A cancellation or a tight deadline says nothing about the node's other connections.
		conn.close()
	case err != nil || response.StatusCode == http.StatusServiceUnavailable:
		n.pool.discard(conn)
	default:
		n.pool.giveBack(conn, response)
	}
	if err != nil {
		return nil, responseLost(n.address, err)
	}

	if index, err := strconv.ParseUint(response.Header.Get("X-Conclave-Index"), 10, 64); err == nil {
		n.cluster.noteIndex(index)
	}
	if response.StatusCode != http.StatusOK {
		return nil, refusal(n.address, response.StatusCode, body)
	}
	return body, nil
}

func (n *node) connection(ctx context.Context, rules attemptRules) (*connection, error) {
	reusable := func() *connection {
		if rules.needsNewConnection || ctx.Err() != nil {
			return nil
		}
		return n.pool.takeIdle()
	}
	if conn := reusable(); conn != nil {
		return conn, nil
	}

	waiting, stopWaiting := context.WithTimeout(ctx, rules.connectTimeout)
	defer stopWaiting()
	if err := n.handshakes.acquire(waiting); err != nil {
		return nil, err
	}
	defer n.handshakes.release()

	// Another call may have finished meanwhile.
	if conn := reusable(); conn != nil {
		return conn, nil
	}

	ctx, cancel := context.WithTimeout(ctx, rules.connectTimeout)
	defer cancel()
	return n.pool.connect(ctx, 0)
}

func (n *node) notConnected(cause error) *failure {
	var timeout net.Error
	isSlow := errors.As(cause, &timeout) && timeout.Timeout()

	// A load balancer closes a connection during the handshake if no node is ready, as during an election.
	var broken *net.OpError
	isReset := errors.As(cause, &broken) && (broken.Op == "read" || broken.Op == "write")
	isClosed := isReset || errors.Is(cause, io.EOF) || errors.Is(cause, io.ErrUnexpectedEOF)

	failed := notSent(n.address, cause)
	failed.isTransient = isSlow || isClosed && n.cluster.hasOneAddress()
	return failed
}
