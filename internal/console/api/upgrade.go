package api

import "errors"

// checkAuditPositions refuses the page of a node of release 0.4, whose records have no positions to continue from.
func checkAuditPositions(page AuditRecords) error {
	if len(page.Items) > 0 && page.Items[0].Position == "" {
		return errors.New("it runs an older release, so its log can only be read alone")
	}
	return nil
}
