// Package dbtest provides the conformance suite for the drivers of package db, and starts real
// database servers for tests.
//
// It never uses a fake server. It kills only processes that it started, even when a test fails.
package dbtest
