package local

import (
	"context"
	"iter"
	"slices"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/transport"
)

// envelope is a remote ciphertext that a node decrypts or rewraps in a batch. Its search has the error, if any.
type envelope struct {
	search
	ciphertext, associatedData []byte

	decrypted *v1.DecryptAnswer
	rewrapped *v1.RewrapAnswer
}

// batchCall sends envelopes under their present names, stores the answers, and returns an error or nil for each answer.
type batchCall func(ctx context.Context, batch []*envelope) ([]error, error)

func (c *Cipher) newEnvelope(keyID string, ciphertext, associatedData []byte) *envelope {
	return &envelope{search: c.names.search(keyID), ciphertext: ciphertext, associatedData: associatedData}
}

// sendEnvelopes makes a round of calls for each name that has to be tried.
func (c *Cipher) sendEnvelopes(ctx context.Context, envelopes iter.Seq[*envelope], call batchCall) error {
	size := func(item *envelope) int {
		return len(item.name()) + len(c.settings.Context) + len(item.associatedData) + len(item.ciphertext)
	}
	send := func(batch []*envelope) (int, error) {
		refusals, err := call(ctx, batch)
		for position, refusal := range refusals {
			batch[position].record(refusal)
			if endsBatches(refusal) {
				err = refusal
			}
		}
		return len(refusals), err
	}

	for pending := slices.Collect(envelopes); len(pending) > 0; pending = slices.DeleteFunc(pending, (*envelope).isDone) {
		if err := inBatches(pending, size, send); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cipher) batchDecrypt(ctx context.Context, batch []*envelope) ([]error, error) {
	request := &v1.BatchDecryptRequest{}
	for _, item := range batch {
		request.Items = append(request.Items, c.decryptRequest(item.name(), item.ciphertext, item.associatedData))
	}

	answer, err := callCrypto[v1.BatchDecryptAnswer](ctx, c.caller, "BatchDecrypt", request)
	if err != nil {
		return nil, err
	}
	if err := checkResults(answer.Results, len(batch)); err != nil {
		return nil, err
	}

	refusals := make([]error, len(answer.Results))
	for position, result := range answer.Results {
		batch[position].decrypted = result.Done
		if result.Done == nil {
			refusals[position] = transport.ItemError(result.Refused)
		}
	}
	return refusals, nil
}

func (c *Cipher) batchRewrap(ctx context.Context, batch []*envelope) ([]error, error) {
	request := &v1.BatchRewrapRequest{}
	for _, item := range batch {
		request.Items = append(request.Items, &v1.RewrapRequest{
			Key:            item.name(),
			Context:        []byte(c.settings.Context),
			Ciphertext:     item.ciphertext,
			AssociatedData: item.associatedData,
		})
	}

	answer, err := callCrypto[v1.BatchRewrapAnswer](ctx, c.caller, "BatchRewrap", request)
	if err != nil {
		return nil, err
	}
	if err := checkResults(answer.Results, len(batch)); err != nil {
		return nil, err
	}

	refusals := make([]error, len(answer.Results))
	for position, result := range answer.Results {
		batch[position].rewrapped = result.Done
		if result.Done == nil {
			refusals[position] = transport.ItemError(result.Refused)
		}
	}
	return refusals, nil
}

func (c *Cipher) decryptRequest(key string, ciphertext, associatedData []byte) *v1.DecryptRequest {
	return &v1.DecryptRequest{Key: key, Context: []byte(c.settings.Context), Ciphertext: ciphertext, AssociatedData: associatedData}
}
