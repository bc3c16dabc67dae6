package db

import (
	"context"
	"errors"
)

// ErrCopyChanged means that a copy may no longer be equal to the donor's data.
var ErrCopyChanged = errors.New("a scheduled event may have written to the copy")

// CopyInspector reads what decides whether a reclone can copy or replace a server's data. It does
// not modify the server.
type CopyInspector interface {
	// ReadFileLayout returns the server variables that say where the server keeps its files.
	ReadFileLayout(ctx context.Context) (map[string]string, error)
	// FindCopyObstacles describes the tables that the flavor's copy method would not copy correctly,
	// with the remedy. The result is empty if a copy would be complete.
	FindCopyObstacles(ctx context.Context) ([]string, error)
	// ListUserObjects names the schemas, tables, views and accounts that users have created, such as
	// "table `app`.`t`". It omits Baton's accounts, including the given ones.
	ListUserObjects(ctx context.Context, accounts ...string) ([]string, error)
}
