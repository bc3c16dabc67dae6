package hoststat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// ErrNoData reports that a Prometheus query returned no values.
var ErrNoData = errors.New("the query returned no data")

// maxResponseSize is the maximum number of bytes that are read from a response.
const maxResponseSize = 1 << 20

// QueryWorstPrometheusValue runs a Prometheus query, with $node replaced by the node's name. It
// returns the highest value of the result, or the lowest value if isLowerBound is true.
func QueryWorstPrometheusValue(ctx context.Context, server, query, node string, isLowerBound bool) (float64, error) {
	values, err := QueryPrometheus(ctx, server, strings.ReplaceAll(query, "$node", node))
	switch {
	case err != nil:
		return 0, err
	case isLowerBound:
		return slices.Min(values), nil
	}
	return slices.Max(values), nil
}

// QueryPrometheus runs an instant query through the Prometheus HTTP API and returns the resulting
// values. It skips NaN and infinite values, such as those from a division by zero. Credentials in
// the server URL are used for basic authentication and never appear in errors.
func QueryPrometheus(ctx context.Context, server, query string) ([]float64, error) {
	queryURL := strings.TrimSuffix(server, "/") + "/api/v1/query?query=" + url.QueryEscape(query)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, queryURL, nil)
	if err != nil {
		return nil, errors.New("query Prometheus: invalid URL") // err is omitted because the URL in it may contain a password
	}
	if login := request.URL.User; login != nil {
		password, _ := login.Password()
		request.SetBasicAuth(login.Username(), password)
		request.URL.User = nil // keep the credentials out of error messages
	}
	server = request.URL.Scheme + "://" + request.URL.Host
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("query Prometheus at %s: %w", server, err)
	}
	defer response.Body.Close()
	b, err := io.ReadAll(io.LimitReader(response.Body, maxResponseSize))
	if err != nil {
		return nil, fmt.Errorf("read the response from Prometheus at %s: %w", server, err)
	}
	values, err := parseQueryResponse(b)
	if err != nil {
		return nil, fmt.Errorf("response from Prometheus at %s (%s): %w", server, response.Status, err)
	}
	return values, nil
}

func parseQueryResponse(b []byte) ([]float64, error) {
	var response struct {
		Status   string   `json:"status"`
		Error    string   `json:"error"`
		Warnings []string `json:"warnings"`
		Data     struct {
			Type   string          `json:"resultType"`
			Result json.RawMessage `json:"result"`
		} `json:"data"`
	}

	if err := json.Unmarshal(b, &response); err != nil {
		return nil, err
	}
	if response.Status != "success" {
		return nil, fmt.Errorf("status %s: %s", response.Status, response.Error)
	}
	var samples [][2]any // each sample is a timestamp and a value in string form
	switch response.Data.Type {
	case "scalar":
		var one [2]any
		if err := json.Unmarshal(response.Data.Result, &one); err != nil {
			return nil, err
		}
		samples = append(samples, one)

	case "vector":
		var vector []struct {
			Value [2]any `json:"value"`
		}
		if err := json.Unmarshal(response.Data.Result, &vector); err != nil {
			return nil, err
		}
		for _, v := range vector {
			samples = append(samples, v.Value)
		}

	default:
		return nil, fmt.Errorf("unsupported result type %s: use an instant query that returns numbers", response.Data.Type)
	}

	var values []float64
	for _, s := range samples {
		text, ok := s[1].(string)
		v, err := strconv.ParseFloat(text, 64)
		if !ok || err != nil {
			return nil, fmt.Errorf("invalid sample value %v", s[1])
		}
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			values = append(values, v)
		}
	}

	switch {
	case len(values) == 0 && len(response.Warnings) > 0:
		return nil, fmt.Errorf("%w; Prometheus warnings: %s", ErrNoData, strings.Join(response.Warnings, "; "))
	case len(values) == 0:
		return nil, ErrNoData
	}

	return values, nil
}
