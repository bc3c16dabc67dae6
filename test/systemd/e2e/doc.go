// Package e2e answers whether Baton, installed from its package on Debian hosts as they
// are, does what its manual says. It never looks inside of Baton. The one rule: what
// people type is what the tests type.
package e2e
