package transport

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"

	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

// The refusal of an item names no delay. A limit saves up a second's worth of calls, so a shorter pause wastes none.
const itemPause = 250 * time.Millisecond

// isBatch reports whether the request has Items, and the response has Results for the first of them, usually all.
func isBatch(method string) bool {
	return strings.HasPrefix(method, "Crypto/Batch") || method == "Crypto/GetBranchKeys"
}

// exchangeBatch sends the items that a rate limit has refused again, as far as the time allows.
func (c Caller) exchangeBatch(ctx context.Context, method string, request, answer any) error {
	if err := c.exchangeItems(ctx, method, request, answer); err != nil {
		return err
	}

	limited := refusedItems(answer, conclaveerr.RateLimited)
	accepted := resultsOf(answer).Len() - len(limited)
	for len(limited) > 0 && timeLeft(ctx) > 2*itemPause && Sleep(ctx, itemPause) {
		// Refused items only cost work, so send little more than the node has just accepted.
		positions := limited[:min(len(limited), 2*accepted+1)]
		retried := reflect.New(reflect.TypeOf(answer).Elem()).Interface()
		if c.exchangeItems(ctx, method, withItems(request, positions), retried) != nil {
			// The items that have succeeded must not be lost to a later error.
			break
		}
		for i, position := range positions[:resultsOf(retried).Len()] {
			resultsOf(answer).Index(position).Set(resultsOf(retried).Index(i))
		}

		before := len(limited)
		limited = refusedItems(answer, conclaveerr.RateLimited)
		accepted = before - len(limited)
	}
	return nil
}

// exchangeItems follows replaced credentials. A node authenticates each item, so the batch itself succeeds without any.
func (c Caller) exchangeItems(ctx context.Context, method string, request, answer any) error {
	for {
		presented := c.credentials()
		if err := c.exchange(ctx, method, Read, request, answer); err != nil {
			return err
		}

		count := resultsOf(answer).Len()
		if count > itemsOf(request).Len() {
			return unreadable(errors.New("it has more results than the request has items"))
		}

		if len(refusedItems(answer, conclaveerr.Unauthenticated, conclaveerr.TokenExpired)) < max(count, 1) {
			return nil
		}
		if isReplaced, err := c.reloadCredentials(presented); !isReplaced {
			return err
		}
	}
}

func refusedItems(answer any, reasons ...conclaveerr.Reason) (positions []int) {
	results := resultsOf(answer)
	for i := range results.Len() {
		refused := results.Index(i).Elem().FieldByName("Refused").Interface().(*v1.ItemRefusal)
		if refused != nil && slices.Contains(reasons, conclaveerr.Reason(refused.Reason)) {
			positions = append(positions, i)
		}
	}
	return positions
}

func withItems(request any, positions []int) any {
	part := copyOf(request).Addr().Interface()
	items := itemsOf(part)

	items.SetZero()
	for _, position := range positions {
		items.Set(reflect.Append(items, itemsOf(request).Index(position)))
	}
	return part
}

func itemsOf(request any) reflect.Value { return reflect.ValueOf(request).Elem().FieldByName("Items") }

func resultsOf(answer any) reflect.Value {
	return reflect.ValueOf(answer).Elem().FieldByName("Results")
}
