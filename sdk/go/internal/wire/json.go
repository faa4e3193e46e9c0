// Package wire encodes, decodes and prints the generated messages.
package wire

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// The errors of this package never quote a value, which may be secret.
var (
	errNotJSON = errors.New("not a JSON object")
	errValue   = errors.New("unexpected value")
	errNotUTF8 = errors.New("a string is not valid UTF-8")
)

// Unmarshal reads the JSON form of Protocol Buffers, and ignores unknown fields. encoding/json alone cannot read that
// form, in which an integer or an enum is either a number or a string.
func Unmarshal(data []byte, message any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()

	var fields map[string]any
	if decoder.Decode(&fields) != nil || fields == nil {
		return errNotJSON
	}
	return assign(reflect.ValueOf(message).Elem(), fields)
}

func assign(target reflect.Value, value any) error {
	if value == nil {
		return nil
	}
	if decode := secretDecoders[target.Type()]; decode != nil {
		return decode(target, value)
	}
	if target.Kind() == reflect.Pointer {
		target.Set(reflect.New(target.Type().Elem()))
		target = target.Elem()
	}

	switch value := value.(type) {
	case map[string]any:
		return assignObject(target, value)
	case []any:
		return assignList(target, value)
	case string:
		return assignScalar(target, value)
	default:
		return assignScalar(target, fmt.Sprint(value))
	}
}

func assignObject(target reflect.Value, object map[string]any) error {
	switch {
	case target.Kind() == reflect.Map:
		target.Set(reflect.MakeMapWithSize(target.Type(), len(object)))
		for key, value := range object {
			element := reflect.New(target.Type().Elem()).Elem()
			if err := assign(element, value); err != nil {
				return err
			}
			target.SetMapIndex(reflect.ValueOf(key), element)
		}

	case isMessage(target.Type()):
		for i := range target.NumField() {
			name, _, _ := strings.Cut(target.Type().Field(i).Tag.Get("json"), ",")
			if err := assign(target.Field(i), object[name]); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}

	default:
		return errValue
	}
	return nil
}

func assignList(target reflect.Value, list []any) error {
	if target.Kind() != reflect.Slice {
		return errValue
	}

	target.Set(reflect.MakeSlice(target.Type(), len(list), len(list)))
	for i, value := range list {
		if value == nil {
			return errValue
		}
		if err := assign(target.Index(i), value); err != nil {
			return err
		}
	}
	return nil
}

func assignScalar(target reflect.Value, text string) error {
	var err error
	switch pointer := target.Addr().Interface().(type) {
	case *string:
		*pointer = text
	case *[]byte:
		*pointer, err = base64.StdEncoding.DecodeString(text)
	case *time.Time:
		*pointer, err = time.Parse(time.RFC3339Nano, text)
	case *bool, *int32, *int64, *uint32, *uint64, *float32, *float64:
		err = json.Unmarshal([]byte(text), pointer)
	case fmt.Stringer:
		// An enum, whose zero value stands for its default.
		if text != pointer.String() {
			target.SetString(text)
		}
	default:
		return errValue
	}

	if err != nil {
		return errValue
	}
	return nil
}

func isMessage(kind reflect.Type) bool {
	return kind.Kind() == reflect.Struct && kind != reflect.TypeFor[time.Time]()
}
