package installed

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestIsAgentCommandLine_RecognizesBatonRun(t *testing.T) {
	for command, want := range map[string]bool{
		"/usr/bin/baton run":                   true,
		"baton --config /etc/baton/x.yaml run": true,
		"/usr/bin/baton status --watch":        false,
		"/usr/bin/mariadbd":                    false,
		"/usr/bin/vi /usr/share/doc/baton/run": false,
		"":                                     false, // a kernel thread
		"/usr/local/bin/baton-0.2 run --config here.yml": true,
	} {
		if got := isAgentCommandLine([]byte(strings.ReplaceAll(command, " ", "\x00") + "\x00")); got != want {
			t.Errorf("%q: %t, want %t", command, got, want)
		}
	}
}

func TestList_MergesFilesAndRunningAgents(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("BATON_CONFIG_DIR", dir)
	for file, name := range map[string]string{".": "shop", "billing": "billing", "blog": "blog", "backup": "shop", "other": "crm"} {
		path := filepath.Join(dir, file, FileName)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("cluster: "+name), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	var agents Clusters
	for i, process := range [][2]string{
		{"baton run", ""},
		{"baton run", "BATON_CLUSTER=billing"},
		{"baton --config=other/baton.yaml run", "BATON_CLUSTER=billing"},
		{"baton run --config " + ConfigFileOf("deleted"), ""},
	} {
		agent := clusterOfAgent(strings.Fields(process[0]), []string{process[1]}, dir)
		agent.PID = i + 1
		agents = append(agents, agent)
	}
	want := Clusters{{"shop", DefaultConfigFile(), 1}, {"billing", ConfigFileOf("billing"), 2}, {"blog", ConfigFileOf("blog"), 0},
		{"crm", ConfigFileOf("other"), 3}, {"deleted", ConfigFileOf("deleted"), 4}}
	if got := mergeRunningAgents(listClustersWithConfigFile(), agents); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// `baton clean` must not conclude that no agent is running if it cannot see the processes.
func TestFindAgents_FailsWithoutProcFileSystem(t *testing.T) {
	if agents, err := findAgents(t.TempDir()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, %v; want an error about the missing files", agents, err)
	}
}
