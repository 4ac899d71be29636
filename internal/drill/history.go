package drill

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// trendOver is with how many drills of the same kind before it one is compared.
const trendWindow = 5

// trends gives, for each drill, its gap divided by the median of those before it
// with the same fault; 0 without any.
func Trends(scores []Score) []float64 {
	before := map[string][]float64{}
	out := make([]float64, len(scores))
	for i, s := range scores {
		last := before[s.Fault]
		if len(last) > 0 {
			sorted := slices.Sorted(slices.Values(last))
			if median := sorted[len(sorted)/2]; median > 0 {
				out[i] = s.ConfirmGap / median
			}
		}
		last = append(last, s.ConfirmGap)
		before[s.Fault] = last[max(0, len(last)-trendWindow):]
	}
	return out
}

// cutOff reports whether a file ends within a line.
func endsMidLine(path string) bool {
	all, err := os.ReadFile(path)
	return err == nil && len(all) > 0 && all[len(all)-1] != '\n'
}

// appendScore adds a line to a history.
func AppendHistory(path string, s *Score) error {
	line, err := json.Marshal(s)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("keep the score: %w", err)
	}
	line = append(line, '\n')
	if endsMidLine(path) {
		line = append([]byte{'\n'}, line...)
	}
	_, err = f.Write(line)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("keep the score: %w", err)
	}
	return nil
}

// readScores reads a history, the oldest first.
func ReadHistory(path string) ([]Score, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there was no drill yet that %s would know of", path)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var all []Score
	read := 0
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for ; lines.Scan(); read++ {
		var s Score
		if json.Unmarshal(lines.Bytes(), &s) == nil { // a full disk may have cut a line off
			all = append(all, s)
		}
	}
	if len(all) == 0 && read > 0 {
		return nil, fmt.Errorf("%s holds no scores of drills", path)
	}
	return all, lines.Err()
}
