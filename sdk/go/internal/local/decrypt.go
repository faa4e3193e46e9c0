package local

import (
	"context"
	"maps"

	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/message"
	"example.org/conclave/sdk/go/internal/transport"
)

func (c *Cipher) Decrypt(ctx context.Context, record Record) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, transport.ContextError(ctx)
	}
	row, err := parseRecord(record, 0)
	if err != nil {
		return nil, err
	}

	if keys := c.cachedKeys(row); keys != nil {
		return keys.Decrypt(row.Ciphertext, row.recordID)
	}
	return c.decryptUncached(ctx, row)
}

func (c *Cipher) DecryptMany(ctx context.Context, records []Record) ([][]byte, error) {
	return inChunks(ctx, records, c.decryptRows)
}

func (c *Cipher) decryptRows(ctx context.Context, rows []row) ([][]byte, error) {
	keys, err := c.keysOfRows(ctx, rows)
	if err != nil {
		return nil, err
	}

	envelopes := map[int]*envelope{}
	for offset, row := range rows {
		if row.Kind() == message.Remote && c.checkBound(row) == nil {
			envelopes[offset] = c.newEnvelope(row.KeyID(), row.Bytes, row.associatedData)
		}
	}
	if err := c.sendEnvelopes(ctx, maps.Values(envelopes), c.batchDecrypt); err != nil {
		return nil, err
	}

	plaintexts := make([][]byte, len(rows))
	for offset, row := range rows {
		switch envelope := envelopes[offset]; {
		case keys[offset] != nil:
			plaintexts[offset], err = keys[offset].Decrypt(row.Ciphertext, row.recordID)
		case envelope == nil:
			// A call of its own also yields the exact error.
			plaintexts[offset], err = c.decryptUncached(ctx, row)
		case envelope.err == nil:
			plaintexts[offset] = PlaintextOf(envelope.decrypted)
		default:
			err = envelope.err
		}
		if err != nil {
			return nil, atRecord(row.position, err)
		}
	}
	return plaintexts, nil
}

// keysOfRows returns the branch keys that the cache has or a node grants for each row, or nil.
func (c *Cipher) keysOfRows(ctx context.Context, rows []row) ([]*message.BranchKeys, error) {
	keys := make([]*message.BranchKeys, len(rows))
	searches := make([]search, len(rows))
	for offset, row := range rows {
		if keys[offset] = c.cachedKeys(row); keys[offset] == nil && row.Kind() == message.Format2 {
			searches[offset] = c.names.search(row.KeyID())
		}
	}

	for range c.names.all {
		var needs []need
		var offsets []int
		for offset, search := range searches {
			if !search.isDone() {
				needs = append(needs, c.need(search.name(), rows[offset].associatedData, toRead))
				offsets = append(offsets, offset)
			}
		}

		grants, err := c.cache.fetchUnlessWithheld(ctx, c.caller, needs)
		if err != nil {
			return nil, err
		}

		for position, offset := range offsets {
			if granted := grants[needs[position]].keys; granted.Reads(rows[offset].Ciphertext) {
				keys[offset] = granted
				searches[offset].record(nil)
			} else {
				searches[offset].skipName()
			}
		}
	}
	return keys, nil
}

func (c *Cipher) cachedKeys(row row) *message.BranchKeys {
	for _, name := range c.names.all {
		if keys := c.cache.get(c.need(name, row.associatedData, toRead).tenant, row.isReadBy); keys != nil {
			return keys
		}
	}
	return nil
}

func (r row) isReadBy(keys *message.BranchKeys) bool {
	return keys.Reads(r.Ciphertext)
}

func (c *Cipher) decryptUncached(ctx context.Context, row row) ([]byte, error) {
	decrypt := c.decryptMessage
	if row.Kind() == message.Remote {
		decrypt = c.decryptRemotely
	}

	search := c.names.search(row.KeyID())
	for !search.isDone() {
		plaintext, err := decrypt(ctx, search.name(), row)
		search.record(err)
		if err == nil {
			return plaintext, nil
		}
	}
	return nil, search.err
}

func (c *Cipher) decryptMessage(ctx context.Context, key string, row row) ([]byte, error) {
	need := c.need(key, row.associatedData, toRead)
	if row.Kind() == message.Format1 {
		c.cache.countMisses(1)
	} else if grant, err := c.cache.fetchOne(ctx, c.caller, need, row.isReadBy); err != nil {
		return nil, err
	} else if row.isReadBy(grant.keys) {
		return grant.keys.Decrypt(row.Ciphertext, row.recordID)
	}

	// A request for branch keys names no message, so only this call can tell what is wrong with one.
	answer, err := callCrypto[v1.MessageKeyAnswer](ctx, c.caller, "DecryptMessageKey", &v1.DecryptMessageKeyRequest{
		Key:            key,
		Context:        []byte(need.context),
		AssociatedData: row.associatedData,
		Header:         row.Header(),
	})
	if err != nil {
		return nil, err
	}

	if answer.BranchKeysAvailable && row.Kind() == message.Format2 {
		c.cache.withheld.forget(need)
	}
	return message.Open(row.Ciphertext, answer.Plaintext.Reveal(), answer.Nonce, row.recordID)
}

func (c *Cipher) decryptRemotely(ctx context.Context, key string, row row) ([]byte, error) {
	if err := c.checkBound(row); err != nil {
		return nil, err
	}

	answer, err := callCrypto[v1.DecryptAnswer](ctx, c.caller, "Decrypt", c.decryptRequest(key, row.Bytes, row.associatedData))
	if err != nil {
		return nil, err
	}
	return PlaintextOf(answer), nil
}

// PlaintextOf never returns nil, which database/sql would store as NULL. A response leaves out an empty plaintext.
func PlaintextOf(answer *v1.DecryptAnswer) []byte {
	if plaintext := answer.Plaintext.Reveal(); plaintext != nil {
		return plaintext
	}
	return []byte{}
}

// checkBound guards a remote ciphertext. A wrapped branch key is one too, so accepting it in any row would reveal all others.
func (c *Cipher) checkBound(row row) error {
	const next = "while a column with unbound ciphertexts moves to local encryption, pass WithAcceptUnbound() to Local"

	switch {
	case c.settings.AcceptUnbound:
		return nil
	case len(row.recordID) > 0:
		return conclaveerr.New(conclaveerr.CiphertextInvalid, "a record ID was given, but only a local message is bound to one", next)
	case row.CouldBeWrappedKey():
		return conclaveerr.New(conclaveerr.CiphertextInvalid, "this remote ciphertext holds 32 bytes, so it could be a wrapped branch key", next)
	}
	return nil
}
