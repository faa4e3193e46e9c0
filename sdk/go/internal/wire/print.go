package wire

import (
	"fmt"
	"io"
	"iter"
	"log/slog"
	"reflect"
	"strings"
)

// Redacted stands in for a secret.
const Redacted = "<redacted>"

// Format writes the fields that are set, without their secrets.
func Format(w io.Writer, message any) {
	var fields []string
	for name, value := range printableFields(message) {
		if text, ok := value.(string); ok && text != Redacted {
			value = fmt.Sprintf("%q", text)
		}
		fields = append(fields, fmt.Sprintf("%s:%v", name, value))
	}

	fmt.Fprintf(w, "%s{%s}", reflect.TypeOf(message).Name(), strings.Join(fields, " "))
}

// LogValue returns a group of the fields that are set, without their secrets.
func LogValue(message any) slog.Value {
	var attributes []slog.Attr
	for name, value := range printableFields(message) {
		// A JSON handler would marshal the messages in a collection, including their bytes.
		kind := reflect.TypeOf(value)
		if (kind.Kind() == reflect.Slice || kind.Kind() == reflect.Map) && kind.Elem().Kind() == reflect.Pointer {
			value = fmt.Sprint(value)
		}
		attributes = append(attributes, slog.Any(name, value))
	}

	return slog.GroupValue(attributes...)
}

func printableFields(message any) iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		fields := reflect.ValueOf(message)
		for i := range fields.NumField() {
			if fields.Field(i).IsZero() {
				continue
			}

			declared := fields.Type().Field(i)
			value := reflect.Indirect(fields.Field(i)).Interface()
			if declared.Tag.Get("conclave") == "secret" {
				value = Redacted
			}
			if !yield(declared.Name, value) {
				return
			}
		}
	}
}
