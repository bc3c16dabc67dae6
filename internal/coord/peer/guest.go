package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"
)

// GuestName is what a host that has no certificate yet calls the node that it connects to.
// It is no node's name, as these have no dots.
const GuestName = "guest.baton"

const guestRoot = "/guest/"

// tls are the settings for who connects. A guest is met with others, which want no
// certificate: what the nodes ask each other is closed to it (caller).
func (l *Link) tls() *tls.Config {
	conf := l.o.Server.Clone()
	if l.o.Guests == nil {
		return conf
	}
	unexpected := l.o.Guests.Clone()
	unexpected.ClientAuth, unexpected.ClientCAs = conf.ClientAuth, conf.ClientCAs
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		switch {
		case hello.ServerName != GuestName:
			return nil, nil // as everybody
		case l.o.Expected(hello.Context()):
			return l.o.Guests, nil
		}
		return unexpected, nil
	}
	return conf
}

// HandleGuest has a question answered that whoever asks need not be a node for: the handler
// finds out by the question. It must be called before Serve.
func (l *Link) HandleGuest(path string, h func(ctx context.Context, from string, question []byte) (any, error)) {
	l.mux.HandleFunc("POST "+guestRoot+path, func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || r.TLS.ServerName != GuestName {
			http.NotFound(w, r)
			return
		}
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Now().Add(callTime))
		question, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
		_ = control.SetReadDeadline(time.Time{})
		if err != nil {
			http.Error(w, fmt.Sprintf("read the question: %v", err), http.StatusBadRequest)
			return
		}

		answer, err := h(r.Context(), r.RemoteAddr, question)
		var b []byte
		if err == nil {
			b, err = json.Marshal(answer)
		}
		if err != nil {
			status := http.StatusUnprocessableEntity
			if errors.Is(err, ErrLater) {
				status = http.StatusServiceUnavailable
			}
			l.o.Log.Warn("a host that is no node yet was refused", "from", r.RemoteAddr, "path", path, "err", err)
			http.Error(w, err.Error(), status)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(b) // the caller notices
	})
}

// Visit asks a node as a guest, with settings that name it GuestName. What the node's
// handler refuses is a Refusal.
func Visit(ctx context.Context, at netip.AddrPort, conf *tls.Config, path string, question, answer any) error {
	body, err := json.Marshal(question)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+GuestName+guestRoot+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	dialer := &net.Dialer{Timeout: dialTime}
	client := http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", at.String())
		},
		TLSClientConfig: conf, TLSHandshakeTimeout: dialTime, DisableKeepAlives: true,
	}}

	response, err := client.Do(r)
	if err != nil {
		return fmt.Errorf("ask %s: %w", at, turnedAway(cause(err)))
	}
	defer response.Body.Close()
	b, err := io.ReadAll(io.LimitReader(response.Body, maxBody+1))
	switch {
	case err != nil:
		return fmt.Errorf("ask %s: %w", at, turnedAway(err))
	case response.StatusCode == http.StatusUnprocessableEntity:
		return Refusal{Why: strings.TrimSpace(string(b))}
	case response.StatusCode == http.StatusServiceUnavailable:
		return fmt.Errorf("ask %s: %w: %s", at, ErrLater, strings.TrimSpace(string(b)))
	case response.StatusCode != http.StatusOK:
		return fmt.Errorf("ask %s: %s: %s", at, response.Status, strings.TrimSpace(string(b)))
	}
	if err := json.Unmarshal(b, answer); err != nil {
		return fmt.Errorf("ask %s: read its answer: %w", at, err)
	}
	return nil
}

// ErrLater is what a handler wraps that can say neither yes nor no just now.
var ErrLater = errors.New("ask again in a moment")

// ErrNotExpected says that the cluster expects nobody.
var ErrNotExpected = errors.New("the cluster has no open invitation")

// turnedAway tells what a handshake means that wants a certificate after all.
func turnedAway(err error) error {
	if alert, is := errors.AsType[tls.AlertError](err); is && uint8(alert) == certificateRequired ||
		err != nil && strings.Contains(err.Error(), "certificate required") {
		return fmt.Errorf("%w: it has run out, or the node has joined already (%w)", ErrNotExpected, err)
	}
	return err
}

// certificateRequired is TLS's alert of that name (RFC 8446).
const certificateRequired = 116
