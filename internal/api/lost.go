package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/baton-db/baton/internal/core/cluster"
)

// LostReport describes transactions that a server had and its primary did not have.
type LostReport struct {
	Name      string           `json:"name"` // usually the epoch
	Directory string           `json:"directory"`
	At        string           `json:"at"` // RFC 3339
	Node      cluster.NodeName `json:"node"`
	Primary   cluster.NodeName `json:"primary"`
	Epoch     cluster.Epoch    `json:"epoch"`
	GTIDs     string           `json:"gtids"`

	Headline     string         `json:"headline"`
	Transactions int            `json:"transactions"`
	Rows         int            `json:"rows"`
	Statements   int            `json:"statements"`
	Tables       []TableChanges `json:"tables,omitempty"`
	// Acknowledged is "no" if it is certain that no client received a commit acknowledgement for
	// these transactions, and "possibly" otherwise. AckWhy gives the evidence.
	Acknowledged string `json:"acknowledged"`
	AckWhy       string `json:"ack_why,omitempty"`
	// Comparison is the latest comparison of the rows with the primary. The first one runs soon
	// after the transactions are found. It is nil if the primary could not be queried yet.
	Comparison *RowComparison `json:"since,omitempty"`
	// RewindBlocker is the reason why the transactions cannot be undone. It is empty if they can.
	RewindBlocker string   `json:"in_the_way,omitempty"`
	Findings      []string `json:"findings,omitempty"`
}

// RowComparison counts the affected rows by their state on the primary: as before the transactions
// (Unchanged), as after them (Same), or in conflict (Changed).
type RowComparison struct {
	At          string           `json:"at"`
	Primary     cluster.NodeName `json:"primary"`
	Unchanged   int              `json:"unchanged"`
	Same        int              `json:"same"`
	Changed     int              `json:"changed"`
	NotCompared int              `json:"not_compared,omitempty"`
	Text        string           `json:"text"`
}

// TableChanges counts the changed rows of one table.
type TableChanges struct {
	Table    string `json:"table"`
	Inserted int    `json:"inserted"`
	Updated  int    `json:"updated"`
	Deleted  int    `json:"deleted"`
}

func (s *Server) handleLostReport(w http.ResponseWriter, r *http.Request) error {
	return s.serveLostFile(w, r, "text/plain; charset=utf-8", false)
}

func (s *Server) handleLostTransactions(w http.ResponseWriter, r *http.Request) error {
	return s.serveLostFile(w, r, "application/json", true)
}

func (s *Server) handleLostCheck(w http.ResponseWriter, r *http.Request) error {
	one, err := s.Agent.CheckLostReport(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, one)
}

// serveLostFile streams a report file, which may be larger than memory.
func (s *Server) serveLostFile(w http.ResponseWriter, r *http.Request, kind string, transactions bool) error {
	f, err := s.Agent.OpenLostReport(r.Context(), r.PathValue("name"), transactions)
	if err != nil {
		return err
	}
	defer f.Close()
	w.Header().Set("Content-Type", kind)
	_, _ = io.Copy(w, f) // an error means that the client disconnected
	return nil
}

// LostReport lists the reports of lost transactions on the agent's host, newest first.
func (c *Client) LostReport(ctx context.Context) ([]LostReport, error) {
	return get[[]LostReport](ctx, c, "/v1/lost")
}

// CheckLostReport compares the rows of a report with the primary's current rows.
func (c *Client) CheckLostReport(ctx context.Context, name string) (LostReport, error) {
	return post[LostReport](ctx, c, "/v1/lost/"+url.PathEscape(name)+"/check", nil)
}

// DownloadLostReport writes the text of a report, or all its transactions as JSON, to a writer.
func (c *Client) DownloadLostReport(ctx context.Context, name string, transactions bool, to io.Writer) error {
	path := "/v1/lost/" + url.PathEscape(name) + "/report"
	if transactions {
		path = "/v1/lost/" + url.PathEscape(name) + "/transactions"
	}
	resp, err := c.do(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(to, resp.Body); err != nil {
		return fmt.Errorf("read the agent's response to %s: %w", path, err)
	}
	return nil
}
