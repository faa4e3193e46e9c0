package local

import (
	"context"
	"time"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/clock"
	"example.org/conclave/sdk/go/internal/message"
)

func (c *Cipher) Index(ctx context.Context, column string, value, associatedData []byte) ([]byte, error) {
	if err := message.CheckIndexed(column, value); err != nil {
		return nil, err
	}

	need := c.need(c.names.current, associatedData, toRead)
	keys, err := c.branchKeys(ctx, need)
	if err != nil {
		return nil, err
	}

	index, _, err := c.indexWith(ctx, keys, need, column, value)
	return index, err
}

func (c *Cipher) Lookup(ctx context.Context, column string, value, associatedData []byte) ([][]byte, error) {
	if err := message.CheckIndexed(column, value); err != nil {
		return nil, err
	}

	var found [][]byte
	seen := map[string]bool{}
	for _, name := range c.names.inLookupOrder {
		values, err := c.lookupValues(ctx, c.need(name, associatedData, toRead), column, value)
		if err != nil {
			return nil, err
		}

		// An alias and an ID can name the same key.
		for _, index := range values {
			if !seen[string(index)] {
				seen[string(index)] = true
				found = append(found, index)
			}
		}
	}
	return found, nil
}

// indexWith asks a node if there are no branch keys. It also returns for how long writers may use an older version.
func (c *Cipher) indexWith(ctx context.Context, keys *message.BranchKeys, need need, column string, value []byte) ([]byte, time.Duration, error) {
	if keys != nil {
		index, err := keys.Index(column, value, clock.Now())
		return index, keys.ReencryptAfter, err
	}

	answer, err := c.computeIndex(ctx, need, column, value)
	if err != nil {
		return nil, 0, err
	}
	return answer.IndexValue, time.Duration(answer.ReencryptAfterMs) * time.Millisecond, nil
}

func (c *Cipher) lookupValues(ctx context.Context, need need, column string, value []byte) ([][]byte, error) {
	keys, err := c.branchKeys(ctx, need)
	if err != nil {
		return nil, err
	}
	if keys != nil {
		return keys.Lookup(column, value)
	}

	answer, err := c.computeIndex(ctx, need, column, value)
	if err != nil {
		return nil, err
	}
	return answer.LookupValues, nil
}

func (c *Cipher) computeIndex(ctx context.Context, need need, column string, value []byte) (*v1.ComputeIndexAnswer, error) {
	answer, err := callCrypto[v1.ComputeIndexAnswer](ctx, c.caller, "ComputeIndex", &v1.ComputeIndexRequest{
		Key:            need.key,
		Context:        []byte(need.context),
		AssociatedData: []byte(need.associatedData),
		Column:         column,
		Plaintext:      v1.NewSecret(value),
	})
	if err == nil && answer.BranchKeysAvailable {
		c.cache.withheld.forget(need)
	}
	return answer, err
}
