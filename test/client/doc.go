// Package client is the module for code that needs both the Go connector and Baton's internal
// packages: the connector's tests against real servers, and the lab's Go programs.
//
// The module client must not depend on Baton, and the root module cannot depend on client without a
// replace directive, which go install rejects. This module is never published.
package client
