package transport

import (
	"context"
	"iter"
	"time"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/credentials"
	"example.org/conclave/sdk/go/internal/wire"
)

// A Link opens streams for one goroutine, which decides by itself when to try another node.
type Link struct {
	caller    Caller
	position  int
	presented credentials.Snapshot
}

// NewLink returns a link that begins at the preferred node.
func (c Caller) NewLink() *Link {
	return &Link{c, int(c.Cluster.preferred.Load()), c.credentials()}
}

// Watch yields the responses of one WatchKeys stream, and then its error, if any. A pause longer than silence is one.
func (l *Link) Watch(ctx context.Context, watched *v1.WatchKeysRequest, openTimeout, silence time.Duration) iter.Seq2[*v1.WatchKeysAnswer, error] {
	return func(yield func(*v1.WatchKeysAnswer, error) bool) {
		body, err := encode(watched)
		if err != nil {
			yield(nil, err)
			return
		}

		l.presented = l.caller.credentials()
		r := l.caller.newRequest("Watch/WatchKeys", "application/connect+json", body, l.presented)
		node := l.caller.Cluster.nodes[l.position]
		failed := node.stream(ctx, r, openTimeout, silence, func(data []byte) bool {
			answer := new(v1.WatchKeysAnswer)
			err = wire.Unmarshal(data, answer)
			return err == nil && yield(answer, nil)
		})

		switch {
		case err != nil:
			yield(nil, unreadable(err))
		case failed != nil && ctx.Err() != nil:
			yield(nil, ContextError(ctx))
		case failed != nil:
			node.streamFailedAt.setToNow()
			yield(nil, failed.Error)
		}
	}
}

// MoveToNextNode selects the node for the next stream.
func (l *Link) MoveToNextNode() { l.position = (l.position + 1) % l.caller.Cluster.NodeCount() }

// IsCurrent reports whether the client is open, and still has the credentials of the last stream.
func (l *Link) IsCurrent() bool {
	return l.caller.Check() == nil && l.caller.credentials() == l.presented
}

// RecoversFrom reports whether a node has refused credentials that have since been replaced.
func (l *Link) RecoversFrom(err error) bool {
	if !IsCredentialError(err) {
		return false
	}

	isReplaced, _ := l.caller.reloadCredentials(l.presented)
	return isReplaced
}
