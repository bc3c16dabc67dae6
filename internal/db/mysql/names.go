package mysql

import (
	"context"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// Exec runs statements and stops at the first error. It translates their keywords and variable
// names for the server's version.
func (s *session) Exec(ctx context.Context, statements ...string) error {
	for _, q := range statements {
		if err := s.runWithVersionSpecificNames(func(n flavor.NameTranslator) error { return s.Conn.Exec(ctx, n.Translate(q)) }); err != nil {
			return err
		}
	}
	return nil
}

// readVariable returns the value of a global variable. name is the variable's name in the newest
// MySQL version.
func (s *session) readVariable(ctx context.Context, name string) (value string, err error) {
	err = s.runWithVersionSpecificNames(func(n flavor.NameTranslator) (err error) {
		value, err = s.Conn.QueryValue(ctx, "SELECT @@global."+n.Translate(name))
		return err
	})
	return value, err
}

// runWithVersionSpecificNames calls run with the keywords and variable names of the server's
// version. If the server does not know a variable, it calls run again with the variable names of
// the old semi-sync plugins. The driver does not cache which plugins the server has, because an
// operator can replace them without a restart.
func (s *session) runWithVersionSpecificNames(run func(flavor.NameTranslator) error) error {
	names := flavor.TranslatorForVersion(s.Conn.Version)
	err := run(names)
	if sqlbase.ErrorCode(err) == sqlbase.ErUnknownVariable && names != names.WithOldSemiSyncPlugins() {
		return run(names.WithOldSemiSyncPlugins())
	}
	return err
}
