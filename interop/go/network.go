package main

import (
	"cmp"
	"os"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/pnet"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
)

var noiseName = cmp.Or(os.Getenv("INTEROP_NOISE"), noise.ID)

// privateOption joins the private network of INTEROP_SWARM_KEY, if that is set.
func privateOption(config *libp2p.Config) error {
	content := os.Getenv("INTEROP_SWARM_KEY")
	if content == "" {
		return nil
	}
	key, err := pnet.DecodeV1PSK(strings.NewReader(content))
	if err != nil {
		return err
	}
	return config.Apply(libp2p.PrivateNetwork(key))
}

// saveKey writes the key to the file INTEROP_SAVE_KEY, if that is set.
func saveKey(key crypto.PrivKey) error {
	file := os.Getenv("INTEROP_SAVE_KEY")
	if file == "" {
		return nil
	}
	encoded, err := crypto.MarshalPrivateKey(key)
	if err != nil {
		return err
	}
	return os.WriteFile(file, encoded, 0o600)
}

// identifyDetails holds each peer's protocol version, followed by "signed" if its record was verified.
var identifyDetails sync.Map

func watchIdentify(node host.Host) error {
	events, err := node.EventBus().Subscribe(new(event.EvtPeerIdentificationCompleted))
	if err != nil {
		return err
	}
	go func() {
		for next := range events.Out() {
			completed := next.(event.EvtPeerIdentificationCompleted)
			details := completed.ProtocolVersion
			if completed.SignedPeerRecord != nil {
				details += " signed"
			}
			identifyDetails.Store(completed.Peer, details)
		}
	}()
	return nil
}
