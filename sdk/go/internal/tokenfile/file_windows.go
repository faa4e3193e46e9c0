package tokenfile

import (
	"bytes"
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"
)

const (
	errSharingViolation syscall.Errno = 32

	ownerInformation = 0x1
	daclInformation  = 0x4
	// An ACL has at most 64 KiB.
	maxDescriptorBytes = 65 << 10

	moveReplaceExisting = 0x1
	moveWriteThrough    = 0x8
	// A reader or a virus scanner blocks a rename for as long as it has the file open.
	renamePatience = 2 * time.Second
)

// The package syscall loads these two libraries only from the system's directory.
var (
	getFileSecurity = syscall.NewLazyDLL("advapi32.dll").NewProc("GetFileSecurityW")
	moveFileEx      = syscall.NewLazyDLL("kernel32.dll").NewProc("MoveFileExW")
)

// lock opens .NAME.lock without sharing it, because an open file cannot be replaced. That also covers each replacement.
func (f *Locked) lock(path string) error {
	if path != f.Path {
		return nil
	}

	file, err := openUnshared(sibling(path, "lock"), syscall.GENERIC_READ, syscall.OPEN_ALWAYS, nil)
	if errors.Is(err, errSharingViolation) {
		return errBusy
	}
	if err == nil {
		f.locks = append(f.locks, file)
	}
	return err
}

// createLike creates a file that the same users can read as the model.
func createLike(model, path string) (*os.File, error) {
	descriptor, err := securityDescriptor(model, ownerInformation|daclInformation)
	if err != nil {
		return nil, err
	}

	attributes := syscall.SecurityAttributes{SecurityDescriptor: uintptr(unsafe.Pointer(&descriptor[0]))}
	attributes.Length = uint32(unsafe.Sizeof(attributes))
	defer runtime.KeepAlive(descriptor)
	return openUnshared(path, syscall.GENERIC_WRITE, syscall.CREATE_NEW, &attributes)
}

func renameDurably(from, to string) error {
	source, sourceErr := syscall.UTF16PtrFromString(from)
	target, targetErr := syscall.UTF16PtrFromString(to)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return err
	}

	for began := time.Now(); ; time.Sleep(pollInterval) {
		const flags = moveReplaceExisting | moveWriteThrough
		moved, _, err := moveFileEx.Call(uintptr(unsafe.Pointer(source)), uintptr(unsafe.Pointer(target)), flags)
		if moved != 0 {
			return nil
		}

		isOpen := errors.Is(err, errSharingViolation) || errors.Is(err, syscall.ERROR_ACCESS_DENIED)
		if !isOpen || time.Since(began) > renamePatience {
			return err
		}
	}
}

func haveSameOwner(one, other string) bool {
	first, firstErr := securityDescriptor(one, ownerInformation)
	second, secondErr := securityDescriptor(other, ownerInformation)

	// The owner follows a header, whose flags may differ.
	const headerBytes = 20
	return firstErr == nil && secondErr == nil && bytes.Equal(first[headerBytes:], second[headerBytes:])
}

func hasOneLink(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()

	var info syscall.ByHandleFileInformation
	return syscall.GetFileInformationByHandle(syscall.Handle(file.Fd()), &info) == nil && info.NumberOfLinks == 1
}

// securityDescriptor returns these parts of a file's descriptor, padded with zeros.
func securityDescriptor(path string, parts uintptr) ([]byte, error) {
	name, err := syscall.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}

	descriptor := make([]byte, maxDescriptorBytes)
	var needed uint32
	found, _, err := getFileSecurity.Call(uintptr(unsafe.Pointer(name)), parts,
		uintptr(unsafe.Pointer(&descriptor[0])), maxDescriptorBytes, uintptr(unsafe.Pointer(&needed)))
	if found == 0 {
		return nil, err
	}
	return descriptor, nil
}

func openUnshared(path string, access, disposition uint32, attributes *syscall.SecurityAttributes) (*os.File, error) {
	name, err := syscall.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}

	handle, err := syscall.CreateFile(name, access, 0, attributes, disposition, syscall.FILE_ATTRIBUTE_NORMAL, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(handle), path), nil
}
