// Package e2e contains end-to-end tests that install the Baton package on standard Debian hosts and
// check that it behaves as documented. The tests treat Baton as a black box and run the same
// commands as an operator.
package e2e
