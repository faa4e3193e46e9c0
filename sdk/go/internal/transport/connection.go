package transport

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/url"
	"time"
)

const (
	// Far more than a node sends. It only bounds the memory that a wrong server can use.
	maxResponseBytes = 64 << 20
	// How long a failed write waits for the TLS alert or the early response that explains it.
	explanationWait = 100 * time.Millisecond
)

type request struct {
	method, path string
	header       http.Header
	body         []byte
}

// A connection carries one request at a time.
type connection struct {
	address string
	socket  *tls.Conn
	config  *tls.Config
	peer    *peer
	reader  *bufio.Reader
	// readable gets one value when the next response begins or the connection ends, also while it is idle.
	readable  chan error
	idleSince time.Time
}

// listen must be called once before each request.
func (c *connection) listen() {
	go func() {
		_, err := c.reader.Peek(1)
		c.readable <- err
		if err != nil {
			c.close()
		}
	}()
}

// close sends no TLS alert, which could block on a node that hangs.
func (c *connection) close() { c.socket.NetConn().Close() }

// roundTrip returns the whole response. Its Close field says whether the connection is unusable afterwards.
func (c *connection) roundTrip(ctx context.Context, r request) (*http.Response, []byte, error) {
	stop := context.AfterFunc(ctx, c.close)

	var body []byte
	response, err := c.open(r)
	if err == nil {
		body, err = io.ReadAll(http.MaxBytesReader(nil, response.Body, maxResponseBytes))
	}

	isClosed := !stop()
	if err != nil {
		return nil, nil, causeOr(ctx, err)
	}
	response.Close = response.Close || isClosed
	return response, body, nil
}

// open sends a request and reads the headers of the response. Only closing the connection interrupts it.
func (c *connection) open(r request) (*http.Response, error) {
	outgoing := &http.Request{Method: r.method, URL: &url.URL{Host: c.address, Path: r.path}, Header: r.header}
	if r.body != nil {
		outgoing.Body = io.NopCloser(bytes.NewReader(r.body))
		outgoing.ContentLength = int64(len(r.body))
	}

	writeErr := outgoing.Write(c.socket)
	if writeErr != nil {
		c.socket.SetReadDeadline(time.Now().Add(explanationWait))
	}
	if err := <-c.readable; err != nil {
		return nil, err
	}

	response, err := http.ReadResponse(c.reader, outgoing)
	if err == nil && writeErr != nil {
		response.Close = true
	}
	return response, err
}

// causeOr returns why the context has ended, which explains any error of a connection that it has closed.
func causeOr(ctx context.Context, err error) error {
	// The cause that an application gives its deadline would make a timeout look like a network failure.
	if ctx.Err() == context.DeadlineExceeded {
		return ctx.Err()
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
