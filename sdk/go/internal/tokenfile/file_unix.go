//go:build unix

package tokenfile

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// lock takes an flock. That belongs to a file and not to its name, so a replacement is locked before it gets the name.
func (f *Locked) lock(path string) error {
	// NFS locks only a file that is open for writing.
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		if file, err = os.Open(path); err != nil {
			return err
		}
	}
	f.locks = append(f.locks, file)

	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return errBusy
	} else if err != nil {
		return err
	}

	// The previous holder of the lock may have replaced the file.
	locked, err := file.Stat()
	if err != nil {
		return err
	}
	if named, err := os.Stat(path); err != nil || !os.SameFile(locked, named) {
		return errBusy
	}
	return nil
}

// createLike creates a file that the same users can read as the model.
func createLike(model, path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}

	if err := copyAccess(model, file); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

func copyAccess(model string, file *os.File) error {
	var status syscall.Stat_t
	if err := syscall.Stat(model, &status); err != nil {
		return err
	}

	if err := file.Chown(int(status.Uid), -1); err != nil {
		return err
	}
	// An owner cannot assign a group that it is not in. That matters only if the group has access.
	const groupAccess = 0o070
	if err := file.Chown(-1, int(status.Gid)); err != nil && status.Mode&groupAccess != 0 {
		return err
	}

	if err := copyACL(model, file); err != nil {
		return err
	}
	return file.Chmod(os.FileMode(status.Mode).Perm())
}

func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}

	directory, err := os.Open(filepath.Dir(to))
	if err != nil {
		return err
	}
	defer directory.Close()
	return directory.Sync()
}

func haveSameOwner(one, other string) bool {
	var first, second syscall.Stat_t
	return syscall.Lstat(one, &first) == nil && syscall.Lstat(other, &second) == nil && first.Uid == second.Uid
}

func hasOneLink(path string) bool {
	var status syscall.Stat_t
	return syscall.Stat(path, &status) == nil && status.Nlink == 1
}
