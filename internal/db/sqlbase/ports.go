package sqlbase

import (
	"context"
	"fmt"
	"strconv"
)

// AdditionalPorts implements db.Observer.
func (s *Server) AdditionalPorts(ctx context.Context) (ports []uint16, err error) {
	add := func(text string) {
		if port, err := strconv.ParseUint(text, 10, 16); err == nil && port != 0 {
			ports = append(ports, uint16(port))
		}
	}
	err = s.ObserveConn.Use(ctx, func(l *Connection) error {
		rows, err := l.Query(ctx, "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('extra_port', 'admin_address', 'admin_port', 'mysqlx_port')")
		if err != nil {
			return err
		}
		v := VariablesByName(rows)
		add(v["extra_port"])
		if v["admin_address"] != "" { // without admin_address, the server does not listen on admin_port
			add(v["admin_port"])
		}
		if v["mysqlx_port"] == "" {
			return nil
		}

		// By default, all servers on a host have the same mysqlx_port, and only the first server
		// can bind that port. On the other servers, the status variable Mysqlx_port is UNDEFINED.
		rows, err = l.Query(ctx, "SHOW GLOBAL STATUS LIKE 'Mysqlx_port'")
		if len(rows) > 0 {
			add(rows[0]["Value"])
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the ports of the server at %s: %w", s.Socket, err)
	}
	return ports, nil
}
