package tokenfile

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// The conformance suite has the other cases, but runs only on Linux.
func TestTheLockOutlastsAReplacement(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(os.WriteFile(path, []byte("old\n"), 0o600))

	file, err := Lock(t.Context(), path)
	check(err)
	if !file.CanBeReplaced() || file.SaveSuccessor("new") != nil || TrustedSuccessor(path) == "" {
		t.Fatal("the successor was not saved")
	}
	check(file.InstallSuccessor())

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Lock(ended, path); !errors.Is(err, errBusy) {
		t.Errorf("a second lock: %v", err)
	}

	file.Unlock()
	file, err = Lock(ended, path)
	check(err)
	defer file.Unlock()
	if string(file.content) != "new\n" || TrustedSuccessor(path) != "" {
		t.Errorf("the file has %q", file.content)
	}
}
