package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
)

// ErrSocketInUse means that another process is already listening on the socket.
var ErrSocketInUse = errors.New("another baton agent is already listening on this socket")

// ListenUnixSocket opens a unix socket that only its owner and the viewer group may use. It
// replaces a socket left by a dead process, but not one that is in use.
func ListenUnixSocket(path string) (net.Listener, error) {
	if conn, err := net.DialTimeout("unix", path, time.Second); err == nil {
		_ = conn.Close()
		return nil, fmt.Errorf("listen on %s: %w", path, ErrSocketInUse)
	}
	if old, err := os.Lstat(path); err == nil && old.Mode().Type() != os.ModeSocket {
		return nil, fmt.Errorf("listen on %s: the path exists and is not a socket; move it away", path)
	}

	// Between bind and chmod the socket's mode depends on the umask. It is therefore created in a
	// private directory and then moved into place.
	dir, err := os.MkdirTemp(filepath.Dir(path), ".new")
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	defer os.RemoveAll(dir)
	hidden := filepath.Join(dir, "s")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: hidden, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	l.SetUnlinkOnClose(false)
	if err := errors.Join(os.Chmod(hidden, 0o600), grantGroupAccess(hidden, filepath.Dir(path)), os.Rename(hidden, path)); err != nil {
		_ = l.Close()
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	info, err := os.Lstat(path)
	if err != nil {
		_ = l.Close()
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	return &socketListener{Listener: l, path: path, fileInfo: info}, nil
}

// grantGroupAccess gives the viewer group access to the socket, if the group exists. dir is the
// directory into which the socket will be moved. If only root can enter dir, the group also gets
// access to dir.
func grantGroupAccess(socket, dir string) error {
	g, err := user.LookupGroup(api.ViewerGroup)
	if err != nil || os.Geteuid() != 0 {
		return nil // the group does not exist, or the agent is not root
	}
	id, err := strconv.Atoi(g.Gid)
	if err != nil {
		return fmt.Errorf("parse the ID of the group %s: %w", api.ViewerGroup, err)
	}
	if os.Chown(socket, -1, id) != nil {
		return nil // older systemd units forbid chown; only root has access then
	}
	if err := os.Chmod(socket, 0o660); err != nil {
		return err
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		return err
	}
	return errors.Join(os.Chown(dir, -1, id), os.Chmod(dir, 0o750))
}

// socketListener removes its socket file on Close, unless another process has replaced the file.
type socketListener struct {
	net.Listener
	path     string
	fileInfo os.FileInfo
}

func (s *socketListener) Addr() net.Addr { return &net.UnixAddr{Name: s.path, Net: "unix"} }

func (s *socketListener) Close() error {
	if now, err := os.Lstat(s.path); err == nil && os.SameFile(now, s.fileInfo) {
		_ = os.Remove(s.path) // If the removal fails, the next start replaces the socket file.
	}
	return s.Listener.Close()
}

// PeerCredentials identifies the process at the other end of a unix socket, as reported by the
// kernel.
type PeerCredentials struct {
	User string // The user name, uid:N for a user without a name, or "unknown".
	UID  int
	PID  int
}

type peerCredentialsKey struct{}

func withPeerCredentials(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, peerCredentialsKey{}, readPeerCredentials(conn))
}

func peerFromContext(ctx context.Context) PeerCredentials {
	if p, ok := ctx.Value(peerCredentialsKey{}).(PeerCredentials); ok {
		return p
	}
	return PeerCredentials{User: "unknown", UID: -1}
}

// callerLogger returns a logger that includes the caller's identity.
func (s *Server) callerLogger(r *http.Request) *slog.Logger {
	p, peer := auth.PrincipalFromContext(r.Context()), peerFromContext(r.Context())
	if p.Method != auth.MethodSocket {
		return s.Log.With("who", p.Name, "role", p.Role, "from", p.From)
	}
	return s.Log.With("who", p.Name, "uid", peer.UID, "pid", peer.PID)
}

// socketPrincipal returns the caller on this host's unix socket. Root and the agent's own user are
// administrators. All other callers got access through the socket's group and are viewers.
func socketPrincipal(r *http.Request) auth.Principal {
	peer := peerFromContext(r.Context())
	p := auth.Principal{Name: peer.User, Role: auth.Viewer, Method: auth.MethodSocket}
	if peer.UID == 0 || peer.UID == os.Geteuid() {
		p.Role = auth.Administrator
		p.Name = cmp.Or(r.Header.Get(api.SudoUserHeader), p.Name)
	}
	return p
}

// readPeerCredentials gets the peer's credentials from the kernel (SO_PEERCRED, unix(7)).
func readPeerCredentials(conn net.Conn) PeerCredentials {
	unknown := PeerCredentials{User: "unknown", UID: -1}
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return unknown
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return unknown
	}
	var cred *unix.Ucred
	var credErr error
	err = raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd),
			unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err != nil || credErr != nil {
		return unknown
	}
	p := PeerCredentials{User: "uid:" + strconv.Itoa(int(cred.Uid)), UID: int(cred.Uid), PID: int(cred.Pid)}
	if u, err := user.LookupId(strconv.Itoa(p.UID)); err == nil {
		p.User = u.Username
	}
	return p
}
