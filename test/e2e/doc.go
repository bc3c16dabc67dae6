// Package e2e contains Baton's end-to-end tests. They run the real binary, real database servers
// and real clients in a lab, inject one fault after another, and check Baton's guarantees.
//
// The tests do not evaluate speed; use `baton lab bench` for that. Every test must leave the
// cluster healed and steady, or replace it with a new cluster.
package e2e
