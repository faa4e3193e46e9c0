package local

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/message"
	"example.org/conclave/sdk/go/internal/transport"
)

// Record is a stored ciphertext, with the values to which it is bound.
type Record struct {
	Ciphertext, AssociatedData, RecordID []byte
}

// row is a record whose form has been checked.
type row struct {
	message.Ciphertext
	associatedData, recordID []byte
	position                 int
}

func parseRecord(record Record, position int) (row, error) {
	ciphertext, err := message.Parse(record.Ciphertext)
	if err != nil {
		return row{}, err
	}

	if ciphertext.Kind() == message.Stream {
		problem := "this ciphertext is a stream, which the Go SDK cannot read"
		return row{}, conclaveerr.New(conclaveerr.InvalidArgument, problem, "run `conclave decrypt`, or use the Python or Rust SDK")
	}
	return row{ciphertext, record.AssociatedData, record.RecordID, position}, nil
}

// inChunks splits the input. Keys are looked up again for each chunk, so a withdrawal also stops a long batch.
func inChunks[Result any](ctx context.Context, records []Record, process func(context.Context, []row) ([]Result, error)) ([]Result, error) {
	results := make([]Result, 0, len(records))
	for chunk := range slices.Chunk(records, maxBatchItems) {
		if ctx.Err() != nil {
			return nil, transport.ContextError(ctx)
		}

		var rows []row
		for offset, record := range chunk {
			position := len(results) + offset
			row, err := parseRecord(record, position)
			if err != nil {
				return nil, atRecord(position, err)
			}
			rows = append(rows, row)
		}

		processed, err := process(ctx, rows)
		if err != nil {
			return nil, err
		}
		results = append(results, processed...)
	}
	return results, nil
}

// atRecord adds to an error which record has caused it.
func atRecord(position int, err error) error {
	return amended(err, func(copied *conclaveerr.Error) {
		copied.Message = fmt.Sprintf("record %d: %s", position, copied.Message)
		copied.Details["record"] = strconv.Itoa(position)
	})
}

// amended changes a copy, because several records can share an error.
func amended(err error, change func(*conclaveerr.Error)) error {
	var original *conclaveerr.Error
	if !errors.As(err, &original) {
		return err
	}

	copied := *original
	copied.Details = map[string]string{}
	maps.Copy(copied.Details, original.Details)
	change(&copied)
	return &copied
}
