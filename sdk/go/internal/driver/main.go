// Driver runs the Go SDK for the conformance suite. tests/conformance/README.md describes the protocol.
package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"runtime/debug"
	"sync"

	"example.org/conclave/sdk/go/conclave"
	"example.org/conclave/sdk/go/conclaveerr"
)

type request struct {
	ID, Client     int
	Op             string
	Times, Callers int
	ApprovalReason string `json:"approval_reason"`

	Method, Key                   string
	Request                       json.RawMessage
	Data, AAD, Context, Signature hexBytes
	Version                       uint32
	SaltLength                    *uint32 `json:"salt_length"`
	JWS                           bool
	Timeout                       float64

	line []byte
}

// The open clients, by the number that the suite has chosen.
var clients sync.Map

func main() {
	input := bufio.NewReader(os.Stdin)
	output := json.NewEncoder(os.Stdout)
	var writing sync.Mutex

	for line, err := input.ReadBytes('\n'); err == nil; line, err = input.ReadBytes('\n') {
		r := &request{line: line}
		go func() {
			response := respond(r)

			writing.Lock()
			defer writing.Unlock()
			if err := output.Encode(response); err != nil {
				log.Fatal(err)
			}
		}()
	}
}

func respond(r *request) (response map[string]any) {
	defer func() {
		if cause := recover(); cause != nil {
			response = map[string]any{"id": r.ID, "crash": fmt.Sprintf("%v\n%s", cause, debug.Stack())}
		}
	}()

	var refusal *conclaveerr.Error
	result, err := run(context.Background(), r)
	switch {
	case err == nil:
		return map[string]any{"id": r.ID, "result": result}
	case !errors.As(err, &refusal):
		return map[string]any{"id": r.ID, "crash": err.Error()}
	}

	return map[string]any{"id": r.ID, "error": map[string]any{
		"reason":      refusal.Reason,
		"message":     refusal.Message,
		"next":        refusal.Next,
		"details":     maps.Collect(maps.All(refusal.Details)),
		"request_id":  nullIfZero(refusal.RequestID),
		"retry_after": nullIfZero(refusal.RetryAfter.Seconds()),
	}}
}

func run(ctx context.Context, r *request) (any, error) {
	if err := json.Unmarshal(r.line, r); err != nil {
		return nil, err
	}
	if r.Op == "connect" {
		return nil, connect(r)
	}

	stored, _ := clients.Load(r.Client)
	client := stored.(*conclave.Client).WithApprovalReason(r.ApprovalReason)
	operation, isLocal := localOperation(ctx, client, r)
	if !isLocal {
		operation = func() (any, error) { return clientOperation(ctx, client, r) }
	}
	return repeat(operation, max(r.Times, 1), max(r.Callers, 1))
}

func repeat(operation func() (any, error), times, callers int) (any, error) {
	results := make([]any, callers)
	failures := make([]error, callers)

	var running sync.WaitGroup
	running.Add(callers)
	work := func(caller int) {
		defer running.Done()
		for done := 0; done < times && failures[caller] == nil; done++ {
			results[caller], failures[caller] = operation()
		}
	}

	for caller := 1; caller < callers; caller++ {
		go work(caller)
	}
	work(0)
	running.Wait()
	return results[0], cmp.Or(failures...)
}

func nullIfZero[Value comparable](value Value) any {
	var zero Value
	if value == zero {
		return nil
	}
	return value
}

// hexBytes has the JSON form {"$hex": "…"}.
type hexBytes []byte

func (b hexBytes) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"$hex": hex.EncodeToString(b)})
}

func (b *hexBytes) UnmarshalJSON(data []byte) (err error) {
	var object map[string]string
	if err = json.Unmarshal(data, &object); err == nil {
		*b, err = hex.DecodeString(object["$hex"])
	}
	return err
}
