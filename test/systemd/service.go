package systemd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// DialFromClient opens a connection from the client host.
func (h *Hosts) DialFromClient(ctx context.Context, network, address string) (net.Conn, error) {
	return h.net.DialContext(ctx, ClientHost, network, address)
}

// HTTPGet sends one request from the client host, on a new connection, and returns the body of a
// successful response.
func (h *Hosts) HTTPGet(ctx context.Context, url string) (string, error) {
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: h.DialFromClient}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("get %s: status %d", url, response.StatusCode)
	}
	body, err := io.ReadAll(response.Body)
	return strings.TrimSpace(string(body)), err
}
