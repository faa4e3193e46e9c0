package transport

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"
)

const (
	// Each message of a stream follows a byte of flags and four bytes of length.
	envelopeBytes = 5
	endOfStream   = 0x02
	// For how long after the failure of a stream each new one begins with a search.
	streamSearchTime = time.Minute
)

// stream passes each message of a streaming call to receive, until that returns false. It has a connection of its own.
func (n *node) stream(ctx context.Context, r request, openTimeout, silence time.Duration, receive func([]byte) bool) *failure {
	conn, err := n.streamConnection(ctx, openTimeout)
	if err != nil {
		return notSent(n.address, err)
	}
	defer conn.close()
	defer context.AfterFunc(ctx, conn.close)()

	lost := func(cause error) *failure {
		if ctx.Err() == nil {
			n.pool.discard(conn)
		}
		return responseLost(n.address, cause)
	}

	conn.socket.SetDeadline(time.Now().Add(openTimeout))
	r.body = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(r.body))), r.body...)
	response, err := conn.open(r)
	if err != nil {
		return lost(err)
	}
	if response.StatusCode != http.StatusOK {
		return foreign(n.address, response.StatusCode)
	}

	for {
		conn.socket.SetDeadline(time.Now().Add(silence))
		flags, data, err := readEnvelope(response.Body)
		switch {
		case err != nil:
			return lost(err)
		case flags&endOfStream != 0:
			return n.streamResult(data)
		case !receive(data):
			return nil
		}
	}
}

func (n *node) streamConnection(ctx context.Context, timeout time.Duration) (*connection, error) {
	// A stream is reopened often, and one that waits for a hung node delays a revocation.
	if n.cluster.hasOneAddress() && n.streamFailedAt.isWithin(streamSearchTime) {
		searching, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if n.findReady(searching) == ready {
			return n.connection(ctx, attemptRules{connectTimeout: timeout})
		}
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.pool.connect(ctx, int(n.streams.Add(1)-1))
}

func (n *node) streamResult(data []byte) *failure {
	var end struct{ Error json.RawMessage }
	if json.Unmarshal(data, &end) == nil && end.Error == nil {
		return nil
	}

	// The status is always 200. An error without a reason is a failure of the node or of a proxy.
	return refusal(n.address, http.StatusBadGateway, end.Error)
}

func readEnvelope(body io.Reader) (flags byte, data []byte, err error) {
	var envelope [envelopeBytes]byte
	if _, err := io.ReadFull(body, envelope[:]); err != nil {
		return 0, nil, err
	}

	length := binary.BigEndian.Uint32(envelope[1:])
	if length > maxResponseBytes {
		return 0, nil, errors.New("a message of the stream is too large")
	}

	data = make([]byte, length)
	_, err = io.ReadFull(body, data)
	return envelope[0], data, err
}
