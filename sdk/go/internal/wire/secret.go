package wire

import "reflect"

// secretDecoders has an entry for each opaque type. Their package imports this one, which therefore cannot name them.
var secretDecoders = map[reflect.Type]func(target reflect.Value, value any) error{}

// RegisterSecret lets [Unmarshal] fill the fields of an opaque type. Call it only during initialization.
func RegisterSecret[Content, Secret any](wrap func(Content) Secret) {
	secretDecoders[reflect.TypeFor[Secret]()] = func(target reflect.Value, value any) error {
		var content Content
		err := assign(reflect.ValueOf(&content).Elem(), value)
		target.Set(reflect.ValueOf(wrap(content)))
		return err
	}
}

// revealed returns the content of a secret, and any other value as it is.
func revealed(value reflect.Value) reflect.Value {
	switch secret := value.Interface().(type) {
	case interface{ Reveal() []byte }:
		return reflect.ValueOf(secret.Reveal())
	case interface{ Reveal() string }:
		return reflect.ValueOf(secret.Reveal())
	}
	return value
}
