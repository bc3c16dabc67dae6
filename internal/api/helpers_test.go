package api_test

import (
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startServer serves a fake cluster and returns it with a client.
func startServer(t *testing.T, s api.Snapshot) (*apitest.Cluster, *api.Client) {
	t.Helper()
	c := apitest.Start(t, filepath.Join(testsuite.ShortTempDir(t), "shop.sock"), s)
	client := api.NewClient(c.Socket)
	t.Cleanup(client.Close)
	return c, client
}
