package api_test

import (
	"reflect"
	"strings"
)

// releasedPackages maps Go packages to the prefixes that their schemas were released with.
// Generated clients depend on schema names, so these do not follow a rename in Go.
var releasedPackages = map[string]string{"auth": "access", "convergence": "reach", "reasons": "health"}

// schemaName returns the name of a type's schema in openapi.json.
func schemaName(t reflect.Type) string {
	pkg, name, _ := strings.Cut(t.String(), ".")
	if released, ok := releasedPackages[pkg]; ok {
		pkg = released
	}
	return pkg + "." + name
}
