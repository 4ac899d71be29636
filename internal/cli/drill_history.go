package cli

import (
	"io"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cli/drill"
)

// historyName is the file in the data directory that holds the scores, one JSON object per line.
const historyName = "drills.jsonl"

func drillHistoryCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "history",
		Short: "Show the scores of earlier drills and their trend",
		Long: `Shows the most recent drills, oldest first. TREND compares a drill's longest confirmation gap
with the median of up to five earlier drills with the same fault. For example, 2.0x means that
the gap was twice as long.

If the gap grows, read the new master's log. Time before "Starting an election" points to a
network that drops packets. Time until "Clients are accepted" points to slow disks, and time
after that line to the reconnect delays of the clients.`,
		Args: cobra.NoArgs,
	}
	s := localSocketsOf(c)
	file := c.Flags().String("history", "", "`file` with the scores; the default is "+historyName+" in the data directory")
	limit := c.Flags().Int("count", 20, "maximum number of drills to show; 0 shows all")
	c.RunE = func(c *cobra.Command, _ []string) error {
		path, err := s.historyFile(*file)
		if err != nil {
			return err
		}
		scores, err := drill.ReadHistory(path)
		if err != nil {
			return err
		}
		trends := drill.Trends(scores)
		if *limit > 0 && len(scores) > *limit {
			scores, trends = scores[len(scores)-*limit:], trends[len(trends)-*limit:]
		}
		return present(c, append([]drill.Score{}, scores...), func(io.Writer) error { return printHistory(c, scores, trends) })
	}
	return c
}

func printHistory(c *cobra.Command, scores []drill.Score, trends []float64) error {
	paint := paintFor(c.OutOrStdout())
	var rows [][]string
	for i, s := range scores {
		trend, verdict := "", "passed"
		if trends[i] > 0 {
			trend = strconv.FormatFloat(trends[i], 'f', 1, 64) + "x"
		}
		if !s.OK {
			verdict = "failed"
		}
		rows = append(rows, []string{s.Time.Local().Format(time.DateTime), s.Fault, drill.Seconds(s.ConfirmGap).String(), trend, drill.Seconds(s.DeliveryGap).String(),
			strconv.Itoa(s.Confirmed), strconv.Itoa(s.Lost), strconv.Itoa(s.Doubled + s.DoubledAcked), strconv.Itoa(s.OutOfOrder), s.MasterBefore, s.MasterAfter, verdict})
	}
	return printTable(c.OutOrStdout(), []string{"TIME", "FAULT", "CONFIRMATION GAP", "TREND", "DELIVERY GAP", "CONFIRMED", "LOST", "DUPLICATED", "OUT OF ORDER", "MASTER BEFORE", "MASTER AFTER", "RESULT"}, rows,
		func(_, column int, cell string) string {
			if column == 11 && cell != "passed" {
				return paint.colour(red, cell)
			}
			return cell
		})
}

// historyFile returns asked if it is not empty, and otherwise the history file in the selected
// node's data directory.
func (s *sockets) historyFile(asked string) (string, error) {
	if asked != "" {
		return asked, nil
	}
	if len(s.data) > 0 {
		return filepath.Join(s.data[0], historyName), nil
	}
	cfg, err := s.configuration()
	if err != nil {
		return "", err
	}
	return filepath.Join(cfg.DataDir, historyName), nil
}
