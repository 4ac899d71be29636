package migrate

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/amqstore/content"
	"github.com/quorate/quorate/openwire/peer"
)

// importInterruptedBatch imports an XA branch that an interrupted Run has left at the old broker.
// No transaction manager would ever end the branch, so it is not prepared again. Its messages are
// imported into their queue, unless the new broker has a record of their arrival.
func (im *importer) importInterruptedBatch(ctx context.Context, b *content.Branch, r *Imported) (err error) {
	if b.ID.BranchQualifier != newBranch(im.to).BranchQualifier && !im.options.Merge {
		return &peer.Refused{Message: fmt.Sprintf("an interrupted migration may have moved these messages to the broker %q: "+
			"import into that broker, or pass --merge to import them here", b.ID.BranchQualifier)}
	}
	if len(b.Acks) == 0 {
		return nil
	}
	if err := im.adoptRecord(ctx, b, r.Place); err != nil {
		return err
	}
	backlog := &content.Backlog{Target: b.Acks[0].Target} // a batch comes from one queue
	for _, op := range b.Acks {
		backlog.Messages = append(backlog.Messages, op.Message)
	}
	return im.importBacklog(ctx, backlog, r)
}

// adoptRecord checks whether the new broker has a migration record for the batch in b, which means
// that the batch has arrived. If so, it writes the keys of the batch's messages to the ledger and
// deletes the record.
func (im *importer) adoptRecord(ctx context.Context, b *content.Branch, place string) (err error) {
	all, err := openRecords(ctx, im.to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, all.close(ctx)) }()
	arrived := all.byName[b.ID.GlobalTransactionID]
	if arrived == nil {
		return nil
	}
	var keys []content.Key
	for _, op := range b.Acks {
		m, err := im.read(op.Message)
		if err != nil {
			return err
		}
		keys = append(keys, content.KeyOf(op.Target, m))
	}
	if err := im.ledger.write(ctx, &writer{conn: im.to}, place, nil, keys); err != nil {
		return err
	}
	return all.delete(ctx, arrived)
}
