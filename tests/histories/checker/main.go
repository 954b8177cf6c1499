// Command checker decides with porcupine whether a history of register operations is linearizable.
// Its exit status is 0 if it is, 1 if it is not or the check takes too long, and 2 if the history is
// malformed.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// timeout is how long the check of one group may take.
const timeout = 60 * time.Second

// nodes is the number of registers of a group.
const nodes = 2

// clientsMax limits the clients' numbers.
const clientsMax = 16

// Source: KeeperException.java Code.
const (
	noNode     = -101
	badVersion = -103
	nodeExists = -110
)

// microOp is an operation on one register. Those of an operation are atomic.
type microOp struct {
	Kind    string `json:"kind"`
	Node    int    `json:"node"`
	Value   uint64 `json:"value"`
	Version int32  `json:"version"`
}

type result struct {
	Kind    string `json:"kind"`
	Value   uint64 `json:"value"`
	Version int32  `json:"version"`
}

type outcome struct {
	Kind    string   `json:"kind"`
	Results []result `json:"results"`
	At      int      `json:"at"`
	Error   int      `json:"error"`
}

type operation struct {
	Client  int       `json:"client"`
	Group   uint64    `json:"group"`
	Call    int64     `json:"call"`
	Return  *int64    `json:"return"`
	Ops     []microOp `json:"ops"`
	Outcome outcome   `json:"outcome"`
	// position counts the client's earlier answered operations on the group.
	position int32
}

type register struct {
	exists  bool
	value   uint64
	version int32
}

// state is the state of a group.
type state struct {
	registers [nodes]register
	// answered counts each client's answered operations. They take effect in order, also in a pipeline.
	answered [clientsMax]int32
}

// apply returns the state after an operation and its results. If a micro-operation fails, the state
// does not change, and apply returns its index and error.
func apply(before state, ops []microOp) (after state, results []result, at, code int) {
	after = before
	for i, op := range ops {
		r := &after.registers[op.Node]
		switch {
		case op.Kind == "get" && r.exists:
			results = append(results, result{"value", r.value, r.version})
		case op.Kind == "get":
			results = append(results, result{Kind: "missing"})
		case op.Kind == "create" && r.exists:
			return before, nil, i, nodeExists
		case op.Kind == "createifnotexists" && r.exists:
			results = append(results, result{Kind: "done"})
		case op.Kind == "create" || op.Kind == "createifnotexists":
			*r = register{exists: true, value: op.Value}
			results = append(results, result{Kind: "done"})
		case !r.exists:
			return before, nil, i, noNode
		// Values are unique, so a register has an earlier stat only while it has the earlier value.
		case op.Kind == "checkstat" && op.Value != r.value:
			return before, nil, i, badVersion
		case op.Kind == "checkstat":
			results = append(results, result{Kind: "done"})
		case op.Version != -1 && op.Version != r.version:
			return before, nil, i, badVersion
		case op.Kind == "set":
			r.value, r.version = op.Value, r.version+1
			results = append(results, result{Kind: "set", Version: r.version})
		case op.Kind == "delete":
			*r = register{}
			results = append(results, result{Kind: "done"})
		case op.Kind == "check":
			results = append(results, result{Kind: "done"})
		}
	}
	return after, results, 0, 0
}

// step returns whether an operation can have its outcome in a state, and the next state.
func step(before state, op operation) (bool, state) {
	if op.Return != nil {
		if before.answered[op.Client] != op.position {
			return false, before
		}
		before.answered[op.Client]++
	}
	after, results, at, code := apply(before, op.Ops)
	switch op.Outcome.Kind {
	case "indeterminate":
		return true, after
	case "failed":
		return code == op.Outcome.Error && at == op.Outcome.At, before
	default:
		return code == 0 && slices.Equal(results, op.Outcome.Results), after
	}
}

var model = porcupine.Model{
	Init: func() interface{} { return state{} },
	Step: func(before, input, _ interface{}) (bool, interface{}) {
		return step(before.(state), input.(operation))
	},
}

// validate returns an error if the model does not know an operation.
func validate(op operation) error {
	if op.Client < 0 || op.Client >= clientsMax {
		return fmt.Errorf("unknown client %d", op.Client)
	}
	for _, part := range op.Ops {
		switch part.Kind {
		case "create", "set", "delete", "check", "get", "createifnotexists", "checkstat":
		default:
			return fmt.Errorf("unknown micro-operation %q", part.Kind)
		}
		if part.Node < 0 || part.Node >= nodes {
			return fmt.Errorf("unknown node %d", part.Node)
		}
	}
	switch op.Outcome.Kind {
	case "indeterminate", "failed", "ok":
	default:
		return fmt.Errorf("unknown outcome %q", op.Outcome.Kind)
	}
	if (op.Return == nil) != (op.Outcome.Kind == "indeterminate") {
		return errors.New("only indeterminate operations have no return time")
	}
	return nil
}

// read returns the operations of each group and their total number.
func read(input io.Reader) (map[uint64][]operation, int, error) {
	groups := map[uint64][]operation{}
	count := 0
	lines := json.NewDecoder(bufio.NewReader(input))
	lines.DisallowUnknownFields()
	for {
		var op operation
		err := lines.Decode(&op)
		if errors.Is(err, io.EOF) {
			return groups, count, nil
		}
		if err == nil {
			err = validate(op)
		}
		if err != nil {
			return nil, 0, fmt.Errorf("operation %d: %w", count+1, err)
		}
		count++
		groups[op.Group] = append(groups[op.Group], op)
	}
}

func check(ops []operation) porcupine.CheckResult {
	history := make([]porcupine.Operation, 0, len(ops))
	var answered [clientsMax]int32
	for _, op := range ops {
		// An indeterminate operation may take effect at any later time.
		end := int64(math.MaxInt64)
		if op.Return != nil {
			end, op.position = *op.Return, answered[op.Client]
			answered[op.Client]++
		}
		history = append(history, porcupine.Operation{
			ClientId: op.Client, Input: op, Call: op.Call, Return: end,
		})
	}
	return porcupine.CheckOperationsTimeout(model, history, timeout)
}

func run(path string) (bool, error) {
	file, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer file.Close()
	groups, count, err := read(file)
	if err != nil {
		return false, err
	}
	indeterminate, linearizable := 0, true
	for _, number := range slices.Sorted(maps.Keys(groups)) {
		for _, op := range groups[number] {
			if op.Return == nil {
				indeterminate++
			}
		}
		switch check(groups[number]) {
		case porcupine.Ok:
		case porcupine.Illegal:
			fmt.Printf("group %d with %d operations is not linearizable\n", number, len(groups[number]))
			linearizable = false
		default:
			// Many such groups could take hours.
			fmt.Printf("group %d: the check took longer than %s; later groups are not checked\n", number, timeout)
			return false, nil
		}
	}
	if !linearizable {
		return false, nil
	}
	fmt.Printf("%d operations on %d groups, %d indeterminate\n", count, len(groups), indeterminate)
	return true, nil
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: checker HISTORY")
		os.Exit(2)
	}
	linearizable, err := run(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if !linearizable {
		os.Exit(1)
	}
}
