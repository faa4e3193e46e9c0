// Package tokenfile locks and replaces a token file, in the steps that docs/design/authentication.md lists for all SDKs.
//
// A file's successor is a new secret in a file beside it, which the cluster may or may not have accepted yet.
package tokenfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// A lock is polled, because a blocking wait could not be canceled.
const pollInterval = 20 * time.Millisecond

var errBusy = errors.New("another process holds the lock")

// Locked is a token file that no other SDK or command renews until Unlock.
type Locked struct {
	// Path has no symbolic links, so a replacement keeps them.
	Path    string
	content []byte
	locks   []io.Closer
}

// Lock waits for the file's lock until the context ends.
func Lock(ctx context.Context, path string) (*Locked, error) {
	for {
		file, err := tryLock(path)
		if !errors.Is(err, errBusy) {
			return file, err
		}

		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(pollInterval):
		}
	}
}

// TrustedSuccessor returns the path of the file's successor, or "" if there is none.
func TrustedSuccessor(path string) string {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return ""
	}

	// In a shared directory, another user could plant a secret of their own choice.
	successor := successorOf(path)
	if info, err := os.Lstat(successor); err != nil || !info.Mode().IsRegular() || !haveSameOwner(path, successor) {
		return ""
	}
	return successor
}

// Unlock releases the lock.
func (f *Locked) Unlock() {
	for _, lock := range f.locks {
		lock.Close()
	}
}

// CanBeReplaced replaces the file by a copy, to find an obstacle such as a bind mount before the secret changes.
// It leaves a file alone that is read-only, or has hard links that a replacement would leave behind.
func (f *Locked) CanBeReplaced() bool {
	const ownerMayWrite = 0o200
	info, err := os.Stat(f.Path)
	if err != nil || info.Mode()&ownerMayWrite == 0 || !hasOneLink(f.Path) {
		return false
	}
	return f.writeTemporary(f.content, f.replaceWith) == nil
}

// SaveSuccessor stores the token durably beside the file.
func (f *Locked) SaveSuccessor(token string) error {
	return f.writeTemporary([]byte(token+"\n"), func(written string) error {
		return renameDurably(written, successorOf(f.Path))
	})
}

// InstallSuccessor makes the successor the token file.
func (f *Locked) InstallSuccessor() error { return f.replaceWith(successorOf(f.Path)) }

// DiscardSuccessor tries to delete the successor. The next renewal uses one that remains.
func (f *Locked) DiscardSuccessor() { _ = os.Remove(successorOf(f.Path)) }

func tryLock(path string) (_ *Locked, err error) {
	f := new(Locked)
	if f.Path, err = filepath.EvalSymlinks(path); err != nil {
		return nil, err
	}

	if err = f.lock(f.Path); err == nil {
		f.content, err = os.ReadFile(f.Path)
	}
	if err != nil {
		f.Unlock()
		return nil, err
	}
	return f, nil
}

func (f *Locked) replaceWith(replacement string) error {
	if err := f.lock(replacement); err != nil {
		return err
	}

	current, err := os.ReadFile(f.Path)
	if err != nil {
		return err
	}
	if !bytes.Equal(current, f.content) {
		return errors.New("another program has changed it during the renewal")
	}
	return renameDurably(replacement, f.Path)
}

func (f *Locked) writeTemporary(content []byte, use func(path string) error) error {
	// A crash may have left the file. Unlike os.Remove, Unlink spares a directory.
	path := sibling(f.Path, "tmp")
	_ = syscall.Unlink(path)
	defer syscall.Unlink(path)

	file, err := createLike(f.Path, path)
	if err != nil {
		return err
	}

	_, err = file.Write(content)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return use(path)
}

func successorOf(path string) string { return sibling(path, "next") }

func sibling(path, extension string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+"."+extension)
}
