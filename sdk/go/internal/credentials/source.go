package credentials

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/internal/text"
)

const maxFileBytes = 1 << 20

// A Source is a file or a value in memory. The zero Source is unset.
type Source struct {
	path string
	// A function, because fmt cannot print what it holds.
	value func() []byte
}

// File returns a source that stays the same file when the working directory changes. An empty path is unset.
func File(path string) Source {
	if absolute, err := filepath.Abs(path); err == nil && path != "" {
		path = absolute
	}
	return Source{path: path}
}

// Value returns a source with this content.
func Value(content string) Source {
	return Source{value: func() []byte { return []byte(content) }}
}

// IsSet reports whether there is a file or a value.
func (s Source) IsSet() bool { return s.path != "" || s.value != nil }

// Token returns the one token in the source.
func (s Source) Token() (string, error) {
	data, err := s.read("token")
	if err != nil {
		return "", err
	}

	token, err := text.Token(data)
	if err != nil {
		return "", s.unusable(conclaveerr.Unauthenticated, "token", err)
	}
	return token, nil
}

// keepIfPipe moves anything but a regular file into memory, because a pipe can be read only once.
func (s *Source) keepIfPipe(what string) error {
	if info, err := os.Stat(s.path); err != nil || info.Mode().IsRegular() {
		return nil
	}

	data, err := s.read(what)
	*s = Value(string(data))
	return err
}

func (s Source) read(what string) ([]byte, error) {
	if s.value != nil {
		return s.value(), nil
	}

	file, err := os.Open(s.path)
	if err != nil {
		return nil, unreadable(what, err)
	}
	defer file.Close()

	data, err := io.ReadAll(io.LimitReader(file, maxFileBytes+1))
	if err != nil {
		return nil, unreadable(what, err)
	}
	if len(data) > maxFileBytes {
		return nil, s.unusable(conclaveerr.LocalFile, what, errors.New("the input is larger than the limit of 1 MiB"))
	}
	return data, nil
}

func (s Source) unusable(reason conclaveerr.Reason, what string, cause error) error {
	next := "provide only the " + what
	if s.path != "" {
		what += " file " + s.path
		next = "check that this is the right file"
	}
	return conclaveerr.New(reason, fmt.Sprintf("the %s cannot be used: %v", what, cause), next)
}

// unreadable omits the path, which may be a secret given by mistake.
func unreadable(what string, cause error) error {
	var withPath *fs.PathError
	if errors.As(cause, &withPath) {
		cause = withPath.Err
	}

	problem := fmt.Sprintf("the %s file cannot be read: %v", what, cause)
	return &conclaveerr.Error{Reason: conclaveerr.LocalFile, Message: problem, Next: "check its path", Cause: cause}
}
