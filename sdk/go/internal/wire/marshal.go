package wire

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
)

// Marshal returns a message in the JSON form of Protocol Buffers. Unlike encoding/json, it includes the secrets.
func Marshal(message any) ([]byte, error) {
	data, err := json.Marshal(plain(reflect.ValueOf(message)))

	// encoding/json writes this escape only in place of invalid bytes, which would make different names equal.
	replacement := []byte(`\ufffd`)
	if bytes.Contains(data, replacement) && bytes.Contains(bytes.ReplaceAll(data, []byte(`\\`), nil), replacement) {
		return nil, errNotUTF8
	}
	return data, err
}

// plain replaces each message with a map, and each secret with its content.
func plain(value reflect.Value) any {
	if value = reflect.Indirect(value); !value.IsValid() {
		return nil
	}

	switch value = revealed(value); {
	case isMessage(value.Type()):
		return plainFields(value)

	case value.Kind() == reflect.Map:
		object := make(map[string]any, value.Len())
		for key, element := range value.Seq2() {
			object[key.String()] = plain(element)
		}
		return object

	case value.Kind() == reflect.Slice && value.Type() != reflect.TypeFor[[]byte]():
		list := make([]any, value.Len())
		for i := range list {
			list[i] = plain(value.Index(i))
		}
		return list
	}
	return value.Interface()
}

func plainFields(message reflect.Value) map[string]any {
	object := map[string]any{}
	for i := range message.NumField() {
		field := message.Field(i)
		if field.IsZero() {
			continue
		}

		name, options, _ := strings.Cut(message.Type().Field(i).Tag.Get("json"), ",")
		if !strings.Contains(options, "omitempty") || revealed(field).Len() > 0 {
			object[name] = plain(field)
		}
	}
	return object
}
