package config

import (
	"regexp"

	"go.yaml.in/yaml/v3"
)

// IsClusterName reports whether name is valid as the name of a cluster.
func IsClusterName(name string) bool { return namePattern.MatchString(name) }

// clusterKeyPattern finds the key cluster in a file that is not valid YAML.
var clusterKeyPattern = regexp.MustCompile(`(?m)^cluster: *["']?([a-z0-9-]+)`)

// ReadClusterName returns the name of the cluster in a configuration file, or "" if it is unknown.
// The rest of the file may be invalid, so that a mistake in it does not hide the cluster.
func ReadClusterName(file string) string {
	content, _, _ := readFile(file) // a file that cannot be read has no content
	var top struct{ Cluster string }
	if content = DecodeToUTF8(content); yaml.Unmarshal(content, &top) != nil {
		if m := clusterKeyPattern.FindSubmatch(content); m != nil {
			top.Cluster = string(m[1])
		}
	}
	if !IsClusterName(top.Cluster) {
		return ""
	}
	return top.Cluster
}
