package server

import (
	"io"
	"net/http"
)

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
