package datadir

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// The extended attributes that control access to a file. New files inherit the default ACL and the
// SELinux label of their directory.
const (
	accessACL    = "system.posix_acl_access"
	defaultACL   = "system.posix_acl_default"
	selinuxLabel = "security.selinux"
)

// maxAttributeBytes is the kernel's limit for the value of an extended attribute.
const maxAttributeBytes = 64 << 10

// copyPermissions gives a file or directory the owner, mode, ACLs and SELinux label of another.
func copyPermissions(from, to *os.File) error {
	info, err := from.Stat()
	if err != nil {
		return err
	}
	stat := info.Sys().(*syscall.Stat_t)
	if err := to.Chown(int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	if err := copyAttributes(from, to, selinuxLabel, accessACL, defaultACL); err != nil {
		return err
	}
	return to.Chmod(info.Mode()) // set the mode last, because a change of the owner can clear the setgid bit
}

// copyInheritedAttributes copies the default ACL and the SELinux label, which new files inherit,
// from one directory to another. The server can neither write nor open files that have a different
// label.
func copyInheritedAttributes(from, to *os.File) error {
	return copyAttributes(from, to, selinuxLabel, defaultACL)
}

// copyAttributes copies extended attributes. It removes an ACL that only the target has, because the
// target may have inherited it.
func copyAttributes(from, to *os.File, names ...string) error {
	isAbsent := func(err error) bool { return errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) }
	value := make([]byte, maxAttributeBytes)
	for _, name := range names {
		n, err := unix.Fgetxattr(int(from.Fd()), name, value)
		switch {
		case err == nil:
			err = unix.Fsetxattr(int(to.Fd()), name, value[:n], 0)
		case isAbsent(err) && name == selinuxLabel:
			err = nil
		case isAbsent(err):
			if err = unix.Fremovexattr(int(to.Fd()), name); isAbsent(err) {
				err = nil
			}
		}
		if err != nil {
			return fmt.Errorf("give %s the attribute %s of %s: %w", to.Name(), name, from.Name(), err)
		}
	}
	return nil
}

type openFunc func(name string) (*os.File, error)

// withOpenFiles opens two files or directories, and calls use with them.
func withOpenFiles(openFrom openFunc, from string, openTo openFunc, to string, use func(from, to *os.File) error) error {
	source, err := openFrom(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := openTo(to)
	if err != nil {
		return err
	}
	defer target.Close()
	return use(source, target)
}

// openDir opens a directory, but not a symbolic link to one.
func openDir(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
}

// restrictToServerUser makes the server's system user the owner of a copied file and removes the
// permissions for "others". Other users may be allowed to enter the data directory, and must not be
// able to access the file.
func restrictToServerUser(dir *os.Root, file string, l DirInfo) error {
	const others = 0o007
	info, err := dir.Lstat(file)
	if err == nil && info.Mode().Type() != os.ModeSymlink && info.Mode()&others != 0 {
		err = dir.Chmod(file, info.Mode().Perm()&^others)
	}
	return errors.Join(err, dir.Lchown(file, l.OwnerUID, l.OwnerGID))
}
