// Package examples embeds the files of the service examples, so that the lab runs the same files
// that the manual shows.
package examples

import "embed"

// Files contains one directory for each example.
//
//go:embed haproxy-pair nginx-pair web-service
var Files embed.FS
