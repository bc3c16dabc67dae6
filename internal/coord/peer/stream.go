package peer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// HTTP trailers that are sent after the last byte of a stream.
const (
	checksumTrailer = "Baton-Sha256"
	errorTrailer    = "Baton-Error"
)

// StreamHandler writes a response of any size to w. Only one buffer is kept in memory, so a slow
// reader slows down the writer. A returned error ends the stream and is reported to the reader. w
// has a method Flush() error, which sends buffered data immediately.
type StreamHandler func(ctx context.Context, from cluster.NodeName, request []byte, w io.Writer) error

// JSONStreamHandler returns a StreamHandler that decodes the request as Q and calls f.
func JSONStreamHandler[Q any](f func(ctx context.Context, from cluster.NodeName, q Q, w io.Writer) error) StreamHandler {
	return func(ctx context.Context, from cluster.NodeName, request []byte, w io.Writer) error {
		q, err := decodeRequest[Q](request)
		if err != nil {
			return err
		}
		return f(ctx, from, q, w)
	}
}

// HandleStream registers a handler that responds to requests to path with a stream. It must be
// called before Serve.
func (l *Link) HandleStream(path string, s StreamHandler) {
	l.mux.HandleFunc("POST "+apiPathPrefix+path, func(w http.ResponseWriter, r *http.Request) {
		request, from, ok := l.authenticateAndReadRequest(w, r, false)
		if !ok {
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Connection", "close") // do not reuse a connection that has stream deadlines
		w.Header().Set("Trailer", checksumTrailer+", "+errorTrailer)
		out := &streamWriter{dest: w, responseController: http.NewResponseController(w), idleTimeout: l.opts.StreamIdleTimeout, checksum: sha256.New()}
		if err := out.flushHeaders(); err != nil {
			return // the reader has disconnected
		}
		err := s(r.Context(), from, request, out)
		if err != nil {
			l.opts.Log.Warn("a stream to another node ended early", "to", from, "path", path, "err", err)
			w.Header().Set(errorTrailer, url.QueryEscape(err.Error()))
			return
		}

		w.Header().Set(checksumTrailer, hex.EncodeToString(out.checksum.Sum(nil)))
	})
}

// streamWriter writes a stream and computes its checksum. A write fails if it blocks for longer
// than idleTimeout.
type streamWriter struct {
	dest               io.Writer
	responseController *http.ResponseController
	idleTimeout        time.Duration
	checksum           hash.Hash
}

// flushHeaders sends the response headers, so that the reader knows that its request was accepted.
func (p *streamWriter) flushHeaders() error {
	if err := p.responseController.SetWriteDeadline(time.Now().Add(p.idleTimeout)); err != nil {
		return err
	}
	return p.responseController.Flush()
}

// Flush sends the buffered data immediately. The handler of a stream that stays open indefinitely
// must call Flush.
func (p *streamWriter) Flush() error { return p.responseController.Flush() }

func (p *streamWriter) Write(b []byte) (int, error) {
	if err := p.responseController.SetWriteDeadline(time.Now().Add(p.idleTimeout)); err != nil {
		return 0, err
	}
	n, err := p.dest.Write(b)
	p.checksum.Write(b[:n]) // writing to a hash never fails
	return n, err
}

// Stream requests a stream from a node. Read returns io.EOF only if the checksum confirms that all
// data arrived unchanged. A sender error, a broken connection and an idle timeout are returned as
// errors. Close ends the stream at any time.
func (l *Link) Stream(ctx context.Context, to cluster.NodeName, path string, request any) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	idleTimer := time.AfterFunc(l.opts.StreamIdleTimeout, func() { cancel(errStreamIdle) })
	timedOut := func() bool { return errors.Is(context.Cause(ctx), errStreamIdle) }
	response, err := l.sendRequest(ctx, to, path, request)
	if err != nil {
		idleTimer.Stop()
		if timedOut() {
			err = fmt.Errorf("call %s (%s): %w", to, path, errStreamIdle)
		}
		cancel(nil)
		return nil, err
	}
	return &streamReader{cancel: cancel, timedOut: timedOut, idleTimer: idleTimer, idleTimeout: l.opts.StreamIdleTimeout, response: response,
		checksum: sha256.New(), sender: to, path: path}, nil
}

var errStreamIdle = errors.New("stream idle timeout: no data received")

// streamReader reads a stream and verifies its checksum at the end.
type streamReader struct {
	cancel      context.CancelCauseFunc
	timedOut    func() bool // reports whether the idle timeout expired
	idleTimer   *time.Timer
	idleTimeout time.Duration
	response    *http.Response
	checksum    hash.Hash
	sender      cluster.NodeName
	path        string
}

func (r *streamReader) Read(b []byte) (int, error) {
	// Only the time inside Read counts toward the timeout, because the caller may pause for a long
	// time between reads.
	r.idleTimer.Reset(r.idleTimeout)
	n, err := r.response.Body.Read(b)
	r.idleTimer.Stop()
	r.checksum.Write(b[:n]) // writing to a hash never fails
	switch {
	case err == nil:
		return n, nil
	case errors.Is(err, io.EOF):
		err = r.checkTrailers()
	case r.timedOut():
		err = fmt.Errorf("read stream %s from %s: %w", r.path, r.sender, errStreamIdle)
	default:
		err = fmt.Errorf("read stream %s from %s: %w", r.path, r.sender, err)
	}
	return n, err
}

// checkTrailers returns io.EOF if the trailers confirm that the stream is complete and unchanged,
// and an error otherwise.
func (r *streamReader) checkTrailers() error {
	if reason := r.response.Trailer.Get(errorTrailer); reason != "" {
		if text, err := url.QueryUnescape(reason); err == nil {
			reason = text
		}
		return RemoteError{Node: r.sender, Reason: reason}
	}
	switch sent, got := r.response.Trailer.Get(checksumTrailer), hex.EncodeToString(r.checksum.Sum(nil)); {
	case sent == "":
		return fmt.Errorf("read stream %s from %s: %w", r.path, r.sender, io.ErrUnexpectedEOF)
	case sent != got:
		return fmt.Errorf("read stream %s from %s: checksum mismatch (received SHA-256 %s, sent %s)", r.path, r.sender, got, sent)
	}
	return io.EOF
}

func (r *streamReader) Close() error {
	r.idleTimer.Stop()
	r.cancel(nil)
	return r.response.Body.Close()
}
