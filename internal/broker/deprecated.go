package broker

import "context"

// Came is the former name of RecentClients.
//
// Deprecated: Use RecentClients.
func (b *Broker) Came() map[string]bool {
	return b.RecentClients()
}

// BringBack is the former name of RestoreFromBin.
//
// Deprecated: Use RestoreFromBin.
func (b *Broker) BringBack(ctx context.Context, id uint64) (Change, error) {
	return b.RestoreFromBin(ctx, id)
}

// Timetable is the former name of JobReader.
//
// Deprecated: Use JobReader.
type Timetable = JobReader

// Followed is the former name of TakenOver.
//
// Deprecated: Use TakenOver.
func (c *Conn) Followed() bool {
	return c.TakenOver()
}

// Room is the former name of FreeSpace.
//
// Deprecated: Use FreeSpace.
type Room = FreeSpace

// NoteUnlessFollowed is the former name of NoteUnlessTakenOver.
//
// Deprecated: Use NoteUnlessTakenOver.
func (c *Conn) NoteUnlessFollowed(name string, done func(error)) error {
	return c.NoteUnlessTakenOver(name, done)
}
