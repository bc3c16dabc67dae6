package api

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

	"github.com/baton-db/baton/internal/platform/auth"
)

// ErrServed says that somebody already serves on a socket.
var ErrServed = errors.New("another baton answers there already")

// Listen opens a unix socket that only the owner may use, and the group that may look. What a
// dead process left at path is replaced; a socket that somebody serves is not.
func Listen(path string) (net.Listener, error) {
	if conn, err := net.DialTimeout("unix", path, time.Second); err == nil {
		_ = conn.Close()
		return nil, fmt.Errorf("listen on %s: %w", path, ErrServed)
	}
	if old, err := os.Lstat(path); err == nil && old.Mode().Type() != os.ModeSocket {
		return nil, fmt.Errorf("listen on %s: there is something that is no socket; move it away", path)
	}

	// Between bind and chmod the socket has the mode that the umask gives, so
	// it is made where nobody else can look and moved into place afterwards.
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
	if err := errors.Join(os.Chmod(hidden, 0o600), letIn(hidden, filepath.Dir(path)), os.Rename(hidden, path)); err != nil {
		_ = l.Close()
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	ours, err := os.Lstat(path)
	if err != nil {
		_ = l.Close()
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	return &socket{Listener: l, path: path, ours: ours}, nil
}

// lookers is the group whose members may look at the cluster without being root.
const lookers = "baton"

// letIn opens the socket to that group, if there is one, and the directory that it will be
// in, if that is root's alone.
func letIn(socket, dir string) error {
	g, err := user.LookupGroup(lookers)
	if err != nil || os.Geteuid() != 0 {
		return nil // nobody has made it
	}
	id, err := strconv.Atoi(g.Gid)
	if err != nil {
		return fmt.Errorf("read the number of the group %s: %w", lookers, err)
	}
	if os.Chown(socket, -1, id) != nil {
		return nil // units of earlier versions let no agent give files away: only root may look then
	}
	if err := os.Chmod(socket, 0o660); err != nil {
		return err
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		return err
	}
	return errors.Join(os.Chown(dir, -1, id), os.Chmod(dir, 0o750))
}

// socket removes its path when it closes, unless somebody else's is there now.
type socket struct {
	net.Listener
	path string
	ours os.FileInfo
}

func (s *socket) Addr() net.Addr { return &net.UnixAddr{Name: s.path, Net: "unix"} }

func (s *socket) Close() error {
	if now, err := os.Lstat(s.path); err == nil && os.SameFile(now, s.ours) {
		_ = os.Remove(s.path) // a leftover is replaced at the next start
	}
	return s.Listener.Close()
}

// Peer is who is at the other end of a connection, as the kernel says.
type Peer struct {
	User string // name, or uid:N where there is none; "unknown" without credentials
	UID  int
	PID  int
}

type peerKey struct{}

func withPeer(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, peerKey{}, peerOn(conn))
}

func peerOf(ctx context.Context) Peer {
	if p, ok := ctx.Value(peerKey{}).(Peer); ok {
		return p
	}
	return Peer{User: "unknown", UID: -1}
}

// byWhom is the log, with who asks.
func (s *Server) byWhom(r *http.Request) *slog.Logger {
	p, peer := auth.PrincipalFromContext(r.Context()), peerOf(r.Context())
	if p.Method != auth.MethodSocket {
		return s.Log.With("who", p.Name, "role", p.Role, "from", p.From)
	}
	return s.Log.With("who", p.Name, "uid", peer.UID, "pid", peer.PID)
}

// forWhom is the header in which root says who became root to ask.
const forWhom = "Baton-For"

// onSocket is who asks on this host's socket. Those who are not root, nor run the agent,
// are let in by the socket's group: to look.
func onSocket(r *http.Request) auth.Principal {
	peer := peerOf(r.Context())
	p := auth.Principal{Name: peer.User, Role: auth.Viewer, Method: auth.MethodSocket}
	if peer.UID == 0 || peer.UID == os.Geteuid() {
		p.Role = auth.Administrator
		p.Name = cmp.Or(r.Header.Get(forWhom), p.Name)
	}
	return p
}

// peerOn asks the kernel who connected (SO_PEERCRED, unix(7)).
func peerOn(conn net.Conn) Peer {
	unknown := Peer{User: "unknown", UID: -1}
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
	p := Peer{User: "uid:" + strconv.Itoa(int(cred.Uid)), UID: int(cred.Uid), PID: int(cred.Pid)}
	if u, err := user.LookupId(strconv.Itoa(p.UID)); err == nil {
		p.User = u.Username
	}
	return p
}
