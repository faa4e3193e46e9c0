package main

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"example.org/conclave/sdk/go/conclave"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

// localFields are the fields that only the operations of a local cipher have.
type localFields struct {
	PreviousKeys  []string `json:"previous_keys"`
	AcceptUnbound bool     `json:"accept_unbound"`
	RecordID      hexBytes `json:"record_id"`
	Column        *string
	Tenants       []hexBytes
	Records       []struct {
		Data, AAD hexBytes
		RecordID  hexBytes `json:"record_id"`
	}
}

// localOperation returns false unless the operation involves local messages or the cache.
func localOperation(ctx context.Context, client *conclave.Client, r *request) (func() (any, error), bool) {
	if strings.HasPrefix(r.Op, "local.") {
		return cipherOperation(ctx, client, r)
	}

	operation, isKnown := map[string]func() (any, error){
		"inspect": func() (any, error) {
			info, err := conclave.Inspect(r.Data)
			return map[string]any{"kind": info.Kind, "key_id": info.KeyID, "version": info.Version}, err
		},
		"cache_stats": func() (any, error) {
			stats := client.CacheStats()
			return map[string]any{
				"hits":      stats.Hits,
				"misses":    stats.Misses,
				"evictions": stats.Evictions,
				"entries":   stats.Entries,
				"capacity":  stats.Capacity,
			}, nil
		},
		"rewrap": func() (any, error) { return oneValue(rewrap(ctx, client, r)) },
	}[r.Op]
	return operation, isKnown
}

func cipherOperation(ctx context.Context, client *conclave.Client, r *request) (func() (any, error), bool) {
	var fields localFields
	if err := json.Unmarshal(r.line, &fields); err != nil {
		panic(err)
	}

	options := []conclave.LocalOption{conclave.WithKeyContext(r.Context), conclave.WithPreviousKeys(fields.PreviousKeys...)}
	if fields.AcceptUnbound {
		options = append(options, conclave.WithAcceptUnbound())
	}
	cipher, err := client.Local(r.Key, options...)
	if err != nil {
		return func() (any, error) { return nil, err }, true
	}

	var tenants [][]byte
	for _, tenant := range fields.Tenants {
		tenants = append(tenants, tenant)
	}
	var records []conclave.Record
	for _, record := range fields.Records {
		records = append(records, conclave.Record{Ciphertext: record.Data, AssociatedData: record.AAD, RecordID: record.RecordID})
	}

	operation, isKnown := map[string]func() (any, error){
		"local.encrypt":      func() (any, error) { return oneValue(cipher.Encrypt(ctx, r.Data, r.AAD, fields.RecordID)) },
		"local.decrypt":      func() (any, error) { return oneValue(cipher.Decrypt(ctx, r.Data, r.AAD, fields.RecordID)) },
		"local.load":         func() (any, error) { return nil, cipher.Load(ctx, tenants) },
		"local.index":        func() (any, error) { return oneValue(cipher.Index(ctx, *fields.Column, r.Data, r.AAD)) },
		"local.lookup":       func() (any, error) { return manyValues(cipher.Lookup(ctx, *fields.Column, r.Data, r.AAD)) },
		"local.decrypt_many": func() (any, error) { return manyValues(cipher.DecryptMany(ctx, records)) },
		"local.rewrap":       func() (any, error) { return manyValues(cipher.Rewrap(ctx, records)) },
		"local.reencrypt":    func() (any, error) { return reencrypt(ctx, cipher, records, fields.Column, r.Timeout) },
	}[r.Op]
	return operation, isKnown
}

func rewrap(ctx context.Context, client *conclave.Client, r *request) ([]byte, error) {
	if len(r.Context) == 0 {
		return client.Rewrap(ctx, r.Key, r.Data, r.AAD)
	}

	answer, err := client.Crypto.Rewrap(ctx, &v1.RewrapRequest{Key: r.Key, Ciphertext: r.Data, AssociatedData: r.AAD, Context: r.Context})
	if err != nil {
		return nil, err
	}
	return answer.Ciphertext, nil
}

func reencrypt(ctx context.Context, cipher *conclave.LocalCipher, records []conclave.Record, column *string, timeoutS float64) (any, error) {
	if timeoutS > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(timeoutS*float64(time.Second)))
		defer cancel()
	}

	results := []map[string]any{}
	if column == nil {
		messages, err := cipher.Reencrypt(ctx, records)
		for _, message := range messages {
			results = append(results, map[string]any{"message": hexBytes(message), "index": nil})
		}
		return results, err
	}

	rows, err := cipher.ReencryptIndexed(ctx, *column, records)
	for _, row := range rows {
		results = append(results, map[string]any{"message": hexBytes(row.Message), "index": hexBytes(row.Index)})
	}
	return results, err
}

func oneValue(value []byte, err error) (any, error) {
	return hexBytes(value), err
}

func manyValues(values [][]byte, err error) (any, error) {
	converted := []hexBytes{}
	for _, value := range values {
		converted = append(converted, value)
	}
	return converted, err
}
