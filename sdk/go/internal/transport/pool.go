package transport

import (
	"bufio"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"example.org/conclave/sdk/go/internal/credentials"
)

const (
	// The most calls in flight at one address. A burst of goroutines must not use up a node's connections.
	maxConnections = 64
	// On a busy machine, many handshakes at once would all miss their timeout and start over.
	maxHandshakes = 4
	// A firewall may have forgotten a connection that was idle for longer.
	maxIdleTime = time.Minute
	// Each renewal of a node's certificate adds a peer.
	maxPeers = 256
)

// A peer is the node at the other end of a connection, which its certificate identifies.
type peer struct {
	// The pool's lock guards this field.
	respondedAt time.Time
	// One slow call at a time checks whether the node hangs, and the others take its verdict.
	checking    sync.Mutex
	foundHungAt moment
}

// A pool has the connections to one address. Behind a load balancer, each may lead to another node.
type pool struct {
	address     string
	credentials *credentials.Store

	mu       sync.Mutex
	idle     []*connection
	peers    map[[sha256.Size]byte]*peer
	isClosed bool
}

// connect opens a connection. If the host has several IP addresses, a turn other than 0 selects one.
func (p *pool) connect(ctx context.Context, turn int) (*connection, error) {
	host, port, _ := net.SplitHostPort(p.address)
	plain, err := dial(ctx, host, port, turn)
	if err != nil {
		return nil, err
	}

	shared := p.credentials.ReloadTLS()
	config := shared.Clone()
	config.ServerName = host
	socket := tls.Client(plain, config)
	if err := socket.HandshakeContext(ctx); err != nil {
		plain.Close()
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}

	conn := &connection{
		address:  p.address,
		socket:   socket,
		config:   shared,
		peer:     p.peerWith(socket.ConnectionState().PeerCertificates[0].Raw),
		reader:   bufio.NewReader(socket),
		readable: make(chan error, 1),
	}
	conn.listen()
	return conn, nil
}

func dial(ctx context.Context, host, port string, turn int) (net.Conn, error) {
	var dialer net.Dialer
	if turn != 0 {
		if found, _ := net.DefaultResolver.LookupHost(ctx, host); len(found) > 1 {
			if plain, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(found[turn%len(found)], port)); err == nil {
				return plain, nil
			}
		}
	}
	return dialer.DialContext(ctx, "tcp", net.JoinHostPort(host, port))
}

// takeIdle returns the connection that was used last, or nil.
func (p *pool) takeIdle() *connection {
	p.mu.Lock()
	defer p.mu.Unlock()

	for len(p.idle) > 0 {
		conn := p.idle[len(p.idle)-1]
		p.idle = p.idle[:len(p.idle)-1]

		// An older connection would still present the replaced client certificate.
		isCurrent := conn.config == p.credentials.Current().TLS
		if isCurrent && len(conn.readable) == 0 && time.Since(conn.idleSince) < maxIdleTime {
			conn.socket.SetReadDeadline(time.Time{})
			return conn
		}
		conn.close()
	}
	return nil
}

// giveBack takes a connection after a complete response.
func (p *pool) giveBack(conn *connection, response *http.Response) {
	p.mu.Lock()
	defer p.mu.Unlock()

	conn.idleSince = time.Now()
	conn.peer.respondedAt = conn.idleSince
	if p.isClosed || response.Close {
		conn.close()
		return
	}

	if len(p.idle) == maxConnections {
		p.idle[0].close()
		p.idle = slices.Delete(p.idle, 0, 1)
	}

	// The deadline closes an unused connection, well after takeIdle has stopped returning it.
	conn.socket.SetReadDeadline(conn.idleSince.Add(2 * maxIdleTime))
	conn.listen()
	p.idle = append(p.idle, conn)
}

// discard closes a connection, and the idle ones to the same node, which would fail too.
func (p *pool) discard(failed *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()

	failed.close()
	p.idle = slices.DeleteFunc(p.idle, func(conn *connection) bool {
		if conn.peer == failed.peer {
			conn.close()
		}
		return conn.peer == failed.peer
	})
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, conn := range p.idle {
		conn.close()
	}
	p.idle = nil
	p.isClosed = true
}

func (p *pool) lastResponseOf(node *peer) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return node.respondedAt
}

func (p *pool) peerWith(certificate []byte) *peer {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.peers == nil || len(p.peers) > maxPeers {
		p.peers = map[[sha256.Size]byte]*peer{}
	}
	digest := sha256.Sum256(certificate)
	if p.peers[digest] == nil {
		p.peers[digest] = new(peer)
	}
	return p.peers[digest]
}
