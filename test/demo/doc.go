// Package demo tests `baton lab demo` as users run it. The tests need the build tag lab, and the
// path of baton in BATON_BINARY. All but TestDemo_FailsOverInBestMode need root.
package demo
