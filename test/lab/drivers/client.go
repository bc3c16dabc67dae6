package drivers

import (
	"encoding/json"
	"fmt"
	"os"
)

// A Client is what the program of a language is told: who it is, where it connects, and with
// which settings. It writes rows until it is killed, and prints an attempt for each.
type Client struct {
	Number   int    `json:"number"` // unique, and part of each row
	Kind     string `json:"kind"`   // the driver's name
	Host     string `json:"host"`
	Port     int    `json:"port"`
	User     string `json:"user"`
	Password string `json:"password"`
	Database string `json:"database"`
	Table    string `json:"table"`

	Pool    int `json:"pool"`     // connections, where there is a pool
	Workers int `json:"workers"`  // parts of the program that write at the same time
	Pause   int `json:"pause_ms"` // of each worker between two writes

	// Settings are by the place where they are written, as package advise names it.
	Settings map[string]map[string]string `json:"settings"`

	// Agents are the data nodes' hosts, for package client.
	Agents []string `json:"agents,omitempty"`
}

// write writes the description, which holds a password.
func (c Client) write(file string) error {
	b, err := json.Marshal(c)
	if err == nil {
		err = os.WriteFile(file, b, 0o600)
	}
	if err != nil {
		return fmt.Errorf("describe client %d: %w", c.Number, err)
	}
	return nil
}

// An Attempt is what a program prints of each write. Its times are milliseconds since 1970.
type Attempt struct {
	Client int     `json:"client"`
	Worker int     `json:"worker"`
	N      int     `json:"n"` // of that worker, from 1 on
	Start  float64 `json:"start"`
	End    float64 `json:"end"`
	OK     bool    `json:"ok"`

	// Of one that failed: while the program waited for a connection (borrow) or for an answer
	// (execute), with the number and the text that the driver gives.
	Stage string `json:"stage,omitempty"`
	Code  int    `json:"code,omitempty"`
	Text  string `json:"text,omitempty"`
}
