package api_test

import (
	"encoding"
	"encoding/json"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/auth"
)

var update = flag.Bool("update", false, "write openapi.json")

type object = map[string]any

// schemaGenerator generates OpenAPI schemas from Go types, using their comments as descriptions.
type schemaGenerator struct {
	schemas object
	types   map[string]reflect.Type // by schema name
	docs    map[string]string       // comments by package.Type.Field
}

func TestOpenAPI_MatchesRoutes(t *testing.T) {
	d := schemaGenerator{schemas: object{}, types: map[string]reflect.Type{},
		docs: parseDocComments(t, "../platform/auth", "../api", "../core/candidate", "../core/cluster",
			"../core/decide", "../core/convergence", "../monitor/reasons", "../monitor/timeline")}
	paths := object{}
	for _, route := range (&server.Server{}).Routes() {
		methods, _ := paths[route.Path].(object)
		if methods == nil {
			methods = object{}
			paths[route.Path] = methods
		}
		methods[strings.ToLower(route.Method)] = d.operation(route)
	}
	paths["/throttle"] = object{"get": d.throttleOperation("GET"), "head": d.throttleOperation("HEAD")}
	d.schema(reflect.TypeFor[api.Error]())
	text, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{"title": "Baton", "version": "1", "license": object{"name": "Apache-2.0", "identifier": "Apache-2.0"},
			"description": "The API that a Baton agent serves on the addresses in http.listen and on its unix socket."},
		"servers":  []object{{"url": "/"}},
		"security": []object{{"token": []string{}}},
		"paths":    paths,
		"components": object{"schemas": d.schemas, "responses": errorResponseComponents(), "securitySchemes": object{
			"token": object{"type": "http", "scheme": "bearer", "description": "a token created by `baton token add`"}}},
	}, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	text = append(text, '\n')
	if *update {
		if err := os.WriteFile("openapi.json", text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	existing, err := os.ReadFile("openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(existing), string(text)); diff != "" {
		t.Errorf("openapi.json is out of date (run the test with -update):\n%s", diff)
	}
}

var pathParamPattern = regexp.MustCompile(`\{(\w+)\}`)

func (d schemaGenerator) operation(r server.Route) object {
	summary := strings.ToUpper(r.Summary[:1]) + r.Summary[1:]
	needs := "Needs the role " + string(r.MinRole) + "."
	if r.MinRole == auth.Anonymous {
		needs = "Needs no authentication."
	}
	if r.DatabaseOnly {
		needs += " A service cluster refuses it with status 409."
	}
	o := object{"summary": summary, "description": needs, "operationId": r.Method + strings.ReplaceAll(r.Path, "/", "-")}
	var parameters []object
	for _, name := range pathParamPattern.FindAllStringSubmatch(r.Path, -1) {
		parameters = append(parameters, object{"name": name[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	for _, p := range r.Query {
		parameters = append(parameters, object{"name": p.Name, "in": "query", "description": p.Description, "schema": object{"type": "string"}})
	}
	if parameters != nil {
		o["parameters"] = parameters
	}
	if r.RequestType != nil {
		o["requestBody"] = object{"required": true, "content": object{"application/json": object{"schema": d.schema(r.RequestType)}}}
	}
	good := object{"description": "the request succeeded"}
	if r.ResponseType != nil {
		good["content"] = object{"application/json": object{"schema": d.schema(r.ResponseType)}}
	}
	responses := object{"2XX": good, "default": errorResponse("the error and how to fix it")}
	for status, e := range errorStatuses {
		if e.appliesTo(r) {
			responses[strconv.Itoa(status)] = object{"$ref": "#/components/responses/" + responseName(status)}
		}
	}
	o["responses"] = responses
	return o
}

func isAnyRoute(server.Route) bool { return true }

// errorStatuses lists the API's error responses, and the routes that can return each.
var errorStatuses = map[int]struct {
	description string
	appliesTo   func(server.Route) bool
}{
	http.StatusBadRequest: {"a parameter or the body is invalid",
		func(r server.Route) bool {
			return r.RequestType != nil || len(r.Query) > 0 || strings.Contains(r.Path, "{")
		}},
	http.StatusUnauthorized: {"the token is missing, unknown, revoked or expired", isAnyRoute},
	http.StatusForbidden:    {"the caller's role is too low, the token was sent unencrypted, or a page of another site sent the request", isAnyRoute},
	http.StatusNotFound:     {"the object does not exist", func(r server.Route) bool { return strings.Contains(r.Path, "{") }},
	http.StatusConflict: {"the cluster's state does not allow the request: for example, the epoch has changed, or the cluster is a service",
		func(r server.Route) bool { return r.DatabaseOnly || r.Method != http.MethodGet }},
	http.StatusRequestEntityTooLarge: {"the body is larger than 64 KiB, or 256 KiB for settings", func(r server.Route) bool { return r.RequestType != nil }},
	http.StatusTooManyRequests:       {"the token is invalid, and the caller's address has sent ten invalid tokens within a minute", isAnyRoute},
	http.StatusServiceUnavailable: {"the agent has just started, or it cannot reach the store or another node",
		func(r server.Route) bool { return r.MinRole != auth.Anonymous }},
}

func responseName(status int) string { return strings.ReplaceAll(http.StatusText(status), " ", "") }

func errorResponse(description string) object {
	return object{"description": description, "content": object{"application/json": object{"schema": object{"$ref": "#/components/schemas/api.Error"}}}}
}

func errorResponseComponents() object {
	all := object{}
	for status, e := range errorStatuses {
		response := errorResponse(e.description)
		if status == http.StatusTooManyRequests {
			response["headers"] = object{"Retry-After": object{"description": "the seconds to wait", "schema": object{"type": "integer"}}}
		}
		all[responseName(status)] = response
	}
	return all
}

// throttleOperation describes the /throttle route, which package public serves without
// authentication.
func (d schemaGenerator) throttleOperation(method string) object {
	o := d.operation(server.Route{Method: method, Path: "/throttle", MinRole: auth.Anonymous, DatabaseOnly: true,
		Summary: "check whether a batch job may continue, based on the highest replication lag",
		Query:   []server.QueryParameter{{Name: "lag", Description: "the lag limit, such as 5s; default: 2s, or two heartbeat intervals if that is longer"}}})
	responses := object{}
	for code, description := range map[string]string{"200": "continue", "400": "invalid parameter", "409": "the cluster is a service",
		"429": "pause: the lag is above the limit or unknown, or no primary is serving"} {
		response := object{"description": description}
		if method == "GET" {
			response["content"] = object{"text/plain": object{"schema": object{"type": "string"}},
				"application/json": object{"schema": d.schema(reflect.TypeFor[api.CheckResult]())}}
		}
		responses[code] = response
	}
	o["responses"], o["security"] = responses, []object{}
	return o
}

func (d schemaGenerator) schema(t reflect.Type) object {
	text := reflect.TypeFor[encoding.TextMarshaler]()
	switch {
	case t == reflect.TypeFor[timeline.Millis]():
		return object{"type": "number", "description": "milliseconds"}
	case t.Kind() == reflect.Pointer:
		return d.schema(t.Elem())
	case t.Kind() != reflect.Struct && t.Implements(text), t.Kind() == reflect.Struct && t.Implements(text):
		return object{"type": "string"}
	}

	switch t.Kind() {
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice, reflect.Array:
		return object{"type": []string{"array", "null"}, "items": d.schema(t.Elem())}
	case reflect.Map:
		return object{"type": []string{"object", "null"}, "additionalProperties": d.schema(t.Elem())}
	case reflect.Struct:
		return d.structSchema(t)
	case reflect.Interface:
		return object{}
	}
	return object{"type": "integer"}
}

func (d schemaGenerator) structSchema(t reflect.Type) object {
	if t.Name() == "" {
		return object{"type": "object"}
	}
	name := schemaName(t)
	ref := object{"$ref": "#/components/schemas/" + name}
	if other, known := d.types[name]; known {
		if other != t {
			panic(fmt.Sprintf("%s and %s have the same schema name %s", other, t, name))
		}
		return ref
	}
	d.types[name] = t // stops the recursion for self-referencing types
	fields := object{}
	var required []string
	for _, f := range reflect.VisibleFields(t) {
		tag, rest, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && tag == "" || !f.IsExported() || tag == "-" || len(f.Index) > 1 && isShadowed(t, f, tag) {
			continue
		}
		if tag == "" {
			tag = f.Name
		}
		s := d.schema(f.Type)
		if doc := d.docs[t.String()+"."+f.Name]; doc != "" {
			if _, is := s["$ref"]; !is {
				s["description"] = doc
			}
		}
		fields[tag] = s
		if !strings.Contains(rest, "omit") {
			required = append(required, tag)
		}
	}
	made := object{"type": "object", "properties": fields}
	if doc := d.docs[t.String()]; doc != "" {
		made["description"] = doc
	}
	if slices.Sort(required); required != nil {
		made["required"] = slices.Compact(required)
	}
	d.schemas[name] = made
	return ref
}

// isShadowed reports whether a less deeply embedded field has the same JSON name.
func isShadowed(t reflect.Type, f reflect.StructField, tag string) bool {
	return slices.ContainsFunc(reflect.VisibleFields(t), func(o reflect.StructField) bool {
		name, _, _ := strings.Cut(o.Tag.Get("json"), ",")
		return name == tag && len(o.Index) < len(f.Index)
	})
}

// parseDocComments returns the comments of the types and fields in the given directories.
func parseDocComments(t *testing.T, dirs ...string) map[string]string {
	docs := map[string]string{}
	tidy := func(docs ...*ast.CommentGroup) string {
		for _, doc := range docs {
			if text := strings.Join(strings.Fields(doc.Text()), " "); text != "" {
				return text
			}
		}
		return ""
	}
	for _, dir := range dirs {
		files, err := filepath.Glob(dir + "/*.go")
		if err != nil || len(files) == 0 {
			t.Fatal(dir, err)
		}
		for _, name := range files {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			for _, decl := range file.Decls {
				g, ok := decl.(*ast.GenDecl)
				if !ok || g.Tok != token.TYPE {
					continue
				}
				for _, spec := range g.Specs {
					of := spec.(*ast.TypeSpec)
					named := file.Name.Name + "." + of.Name.Name
					docs[named] = tidy(of.Doc, g.Doc)
					if s, ok := of.Type.(*ast.StructType); ok {
						for _, f := range s.Fields.List {
							for _, n := range f.Names {
								docs[named+"."+n.Name] = tidy(f.Doc, f.Comment)
							}
						}
					}
				}
			}
		}
	}
	return docs
}

// TestOpenAPI_DescribesStatusFields compares the fields of a real status response with its schema.
func TestOpenAPI_DescribesStatusFields(t *testing.T) {
	var doc struct {
		Paths      map[string]map[string]json.RawMessage
		Components struct{ Schemas map[string]object }
	}
	text, err := os.ReadFile("openapi.json")
	if err == nil {
		err = json.Unmarshal(text, &doc)
	}
	if err != nil {
		t.Fatal(err)
	}
	_, client := startServer(t, apitest.HealthyCluster())
	st, err := client.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got, err := json.Marshal(st)
	if err != nil {
		t.Fatal(err)
	}
	var fields object
	if err := json.Unmarshal(got, &fields); err != nil {
		t.Fatal(err)
	}
	described := doc.Components.Schemas["api.Status"]["properties"].(object)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if described[name] == nil {
			t.Errorf("the status has the field %s, which is not in the schema", name)
		}
	}
	for _, name := range doc.Components.Schemas["api.Status"]["required"].([]any) {
		if _, existing := fields[name.(string)]; !existing {
			t.Errorf("the status lacks the required field %s", name)
		}
	}
}
