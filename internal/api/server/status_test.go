package server_test

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestStatus_ForecastsLossOfRequestedNodes(t *testing.T) {
	_, client := startServer(t, apitest.TwoDistantSites())
	st, err := client.StatusWithLossForecast(t.Context(), []cluster.NodeName{"db2", "db1", "db2"})
	if err != nil || st.IfLost == nil || st.IfLost.Command != "baton recover --lost-site a" {
		t.Errorf("got %+v, %v", st.IfLost, err)
	}
	if _, err := client.StatusWithLossForecast(t.Context(), []cluster.NodeName{"db1", "db9"}); err == nil || !strings.Contains(err.Error(), `no node "db9"`) {
		t.Errorf("an unknown node caused the error %v", err)
	}
}
