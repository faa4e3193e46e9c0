package local

import (
	"context"
	"maps"
	"slices"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/message"
)

// rewrapSource is the part of a row that a node rewraps. The messages of one branch key share it.
type rewrapSource struct {
	ciphertext, associatedData string
}

// rewrapTarget is a wrapped branch key, and the version to which it has moved.
type rewrapTarget struct {
	wrappedKey string
	version    uint32
}

func (c *Cipher) Rewrap(ctx context.Context, records []Record) ([][]byte, error) {
	return inChunks(ctx, records, c.rewrapRows)
}

func (c *Cipher) rewrapRows(ctx context.Context, rows []row) ([][]byte, error) {
	envelopes := map[rewrapSource]*envelope{}
	for _, row := range rows {
		if row.Kind() == message.Format2 {
			problem := "a message of format 2 has no wrapped key that can be replaced"
			return nil, atRecord(row.position, conclaveerr.New(conclaveerr.InvalidArgument, problem, "use LocalCipher.Reencrypt"))
		}
		source := sourceOf(row)
		envelopes[source] = c.newEnvelope(row.KeyID(), []byte(source.ciphertext), row.associatedData)
	}

	if err := c.sendEnvelopes(ctx, maps.Values(envelopes), c.batchRewrap); err != nil {
		return nil, err
	}
	if err := c.verifyEarlierResults(ctx, envelopes); err != nil {
		return nil, err
	}

	var results [][]byte
	for _, row := range rows {
		envelope := envelopes[sourceOf(row)]
		if envelope.err != nil {
			return nil, atRecord(row.position, envelope.err)
		}
		results = append(results, c.replaceEnvelope(row, envelope))
	}
	return results, nil
}

// verifyEarlierResults forgets those that no longer decrypt. After a restore, a version can have other material.
func (c *Cipher) verifyEarlierResults(ctx context.Context, envelopes map[rewrapSource]*envelope) error {
	earlier := map[rewrapTarget]*envelope{}
	for _, envelope := range envelopes {
		if envelope.err != nil {
			continue
		}
		if result, isKnown := c.cache.rewrapped.get(targetOf(envelope)); isKnown {
			earlier[targetOf(envelope)] = c.newEnvelope(envelope.keyID, result, envelope.associatedData)
		}
	}

	if err := c.sendEnvelopes(ctx, maps.Values(earlier), c.batchRewrap); err != nil {
		return err
	}
	for target, envelope := range earlier {
		if envelope.err != nil {
			c.cache.rewrapped.forget(target)
		}
	}
	return nil
}

func (c *Cipher) replaceEnvelope(row row, envelope *envelope) []byte {
	answer := envelope.rewrapped
	if row.Kind() == message.Remote {
		return slices.Clone(answer.Ciphertext)
	}

	// Every rewrap yields other bytes, but readers can share a branch key only among messages with the same bytes.
	if answer.FromVersion == answer.Version {
		return slices.Clone(row.Bytes)
	}
	return row.WithWrappedKey(c.cache.rewrapped.keepFirst(targetOf(envelope), answer.Ciphertext))
}

func sourceOf(row row) rewrapSource {
	if row.Kind() == message.Format1 {
		return rewrapSource{string(row.WrappedKey()), string(row.associatedData)}
	}
	return rewrapSource{string(row.Bytes), string(row.associatedData)}
}

func targetOf(envelope *envelope) rewrapTarget {
	return rewrapTarget{string(envelope.ciphertext), envelope.rewrapped.Version}
}
