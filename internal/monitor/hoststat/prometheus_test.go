package hoststat

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

func TestQueryPrometheus_ParsesResponses(t *testing.T) {
	for name, tt := range map[string]struct {
		response string
		want     []float64
		fails    bool
	}{
		"a number": {`{"status":"success","data":{"resultType":"scalar","result":[1435781451.781,"1.5"]}}`,
			[]float64{1.5}, false},
		"a list":                              {`{"status":"success","data":{"resultType":"vector","result":[{"metric":{"a":"b"},"value":[1,"2"]},{"metric":{},"value":[1,"7"]}]}}`, []float64{2, 7}, false},
		"NaN and infinite values are skipped": {`{"status":"success","data":{"resultType":"vector","result":[{"value":[1,"NaN"]},{"value":[1,"3"]},{"value":[1,"+Inf"]},{"value":[1,"-Inf"]}]}}`, []float64{3}, false},
		"only an infinite value":              {`{"status":"success","data":{"resultType":"scalar","result":[1,"+Inf"]}}`, nil, true},
		"partial data with a warning":         {`{"status":"success","warnings":["store x is away"],"data":{"resultType":"vector","result":[{"value":[1,"3"]}]}}`, []float64{3}, false},
		"no data with a warning":              {`{"status":"success","warnings":["store x is away"],"data":{"resultType":"vector","result":[]}}`, nil, true},
		"an empty list":                       {`{"status":"success","data":{"resultType":"vector","result":[]}}`, nil, true},
		"a range":                             {`{"status":"success","data":{"resultType":"matrix","result":[]}}`, nil, true},
		"an error":                            {`{"status":"error","errorType":"bad_data","error":"parse error"}`, nil, true},
		"response is not JSON":                {`<html>`, nil, true},
		"value is not a string":               {`{"status":"success","data":{"resultType":"scalar","result":[1,2]}}`, nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			requested := ""
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requested = r.URL.Path + "?" + r.URL.Query().Get("query")
				if _, err := w.Write([]byte(tt.response)); err != nil {
					t.Error(err)
				}
			}))
			defer s.Close()
			got, err := QueryPrometheus(t.Context(), s.URL+"/", `up{job="x y"}`)
			if requested != `/api/v1/query?up{job="x y"}` {
				t.Errorf("unexpected request %s", requested)
			}
			if (err != nil) != tt.fails || tt.want != nil && !slices.Equal(got, tt.want) {
				t.Errorf("got %v, %v; want %v", got, err, tt.want)
			}
		})
	}

	if _, err := QueryPrometheus(t.Context(), "http://127.0.0.1:1", "up"); err == nil {
		t.Error("got no error from an unreachable server")
	}
}
