package executor

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/db"
)

// setServerID gives this replica a new server_id, because another node has the same one. It stops
// the replication receiver first, so that the replica registers with its source under the new ID.
func (h *Host) setServerID(ctx context.Context, session db.Session) error {
	setter, ok := session.(db.ServerIDSetter)
	if !ok {
		return errors.New("set server_id: the driver does not support it")
	}
	if _, err := session.StopReceiver(ctx); err != nil {
		return err
	}
	id := h.Settings().FallbackServerID(h.Self)
	h.Log.Warn("another node has this server's server_id; changing it until the server restarts", "server_id", id)
	return setter.SetServerID(ctx, id)
}

func alignGTIDSlavePos(ctx context.Context, session db.Session) error {
	aligner, ok := session.(db.ReplicaPositionSetter)
	if !ok {
		return errors.New("align the replica position: the driver does not support it")
	}
	return aligner.SetReplicaPositionFromBinlog(ctx)
}

func resumeChannel(ctx context.Context, session db.Session) error {
	resumer, ok := session.(db.ChannelResumer)
	if !ok {
		return errors.New("start the existing replication channel: the driver does not support it")
	}
	return resumer.ResumeChannel(ctx)
}
