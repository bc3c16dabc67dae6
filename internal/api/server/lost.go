package server

import (
	"io"
	"net/http"
)

func (s *Server) handleLostTxReport(w http.ResponseWriter, r *http.Request) error {
	return s.serveLostTxReportFile(w, r, "text/plain; charset=utf-8", false)
}

func (s *Server) handleLostTransactions(w http.ResponseWriter, r *http.Request) error {
	return s.serveLostTxReportFile(w, r, "application/json", true)
}

func (s *Server) handleCheckLostTxReport(w http.ResponseWriter, r *http.Request) error {
	one, err := s.Agent.CheckLostTransactionReport(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, one)
}

// serveLostTxReportFile streams a report of lost transactions, which may be larger than memory.
func (s *Server) serveLostTxReportFile(w http.ResponseWriter, r *http.Request, contentType string, withTransactions bool) error {
	f, err := s.Agent.OpenLostTransactionReport(r.Context(), r.PathValue("name"), withTransactions)
	if err != nil {
		return err
	}
	defer f.Close()
	w.Header().Set("Content-Type", contentType)
	_, _ = io.Copy(w, f) // A copy error only means that the client has disconnected.
	return nil
}
