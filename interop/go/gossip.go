package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
)

const (
	archiveHeartbeats = 120
	queueLength       = 1024
)

// gossip runs go-libp2p-pubsub and executes the gossip commands of interop/README.md.
type gossip struct {
	router        *pubsub.PubSub
	topics        map[string]*pubsub.Topic
	subscriptions map[string]*pubsub.Subscription

	// The router's goroutines write the remaining fields.
	mutex     sync.Mutex
	received  map[string][]string
	meshes    map[string]map[peer.ID]bool
	protocols map[string]string
}

func newGossip(node host.Host, options []string) (*gossip, error) {
	g := &gossip{
		topics:        map[string]*pubsub.Topic{},
		subscriptions: map[string]*pubsub.Subscription{},
		received:      map[string][]string{},
		meshes:        map[string]map[peer.ID]bool{},
		protocols:     map[string]string{},
	}
	params := pubsub.DefaultGossipSubParams()
	settings := []pubsub.Option{pubsub.WithEventTracer(g)}
	for _, option := range options {
		if text, found := strings.CutPrefix(option, "explicit="); found {
			id, err := peer.Decode(text)
			if err != nil {
				return nil, err
			}
			settings = append(settings, pubsub.WithDirectPeers([]peer.AddrInfo{{ID: id}}))
		}
		switch option {
		case "v1.1":
			only := []protocol.ID{pubsub.GossipSubID_v11}
			settings = append(settings, pubsub.WithGossipSubProtocols(only, pubsub.GossipSubDefaultFeatures))
		case "unsigned":
			settings = append(settings, pubsub.WithMessageSignaturePolicy(pubsub.StrictNoSign), pubsub.WithNoAuthor(),
				pubsub.WithMessageIdFn(contentID))
		case "attributed":
			settings = append(settings, pubsub.WithMessageSignaturePolicy(pubsub.StrictNoSign))
		case "meshless":
			params.D, params.Dlo, params.Dhi, params.Dout, params.Dscore = 0, 0, 0, 0, 0
			settings = append(settings, pubsub.WithFloodPublish(true))
		case "px":
			settings = append(settings, pubsub.WithPeerExchange(true))
		case "long-backoff":
			params.UnsubscribeBackoff = 10 * time.Minute
		case "archive":
			params.HistoryLength, params.HistoryGossip = archiveHeartbeats, archiveHeartbeats
			settings = append(settings, pubsub.WithPeerOutboundQueueSize(queueLength), pubsub.WithValidateQueueSize(queueLength))
		}
	}
	var err error
	if slices.Contains(options, "only-floodsub") {
		g.router, err = pubsub.NewFloodSub(context.Background(), node, settings...)
		return g, err
	}
	g.router, err = pubsub.NewGossipSub(context.Background(), node, append(settings, pubsub.WithGossipSubParams(params))...)
	return g, err
}

func contentID(message *pb.Message) string {
	hash := sha256.Sum256(message.Data)
	return string(hash[:])
}

// Trace follows the meshes and the peers' versions, for which the router has no getter.
func (g *gossip) Trace(event *pb.TraceEvent) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	switch {
	case event.Join != nil:
		g.meshes[event.Join.GetTopic()] = map[peer.ID]bool{}
	case event.Graft != nil:
		g.meshes[event.Graft.GetTopic()][peer.ID(event.Graft.PeerID)] = true
	case event.Prune != nil:
		delete(g.meshes[event.Prune.GetTopic()], peer.ID(event.Prune.PeerID))
	case openedStream(event) != nil:
		g.protocols[peer.ID(openedStream(event).PeerID).String()] = openedStream(event).GetProto()
	case closedStream(event) != nil:
		for _, mesh := range g.meshes {
			delete(mesh, peer.ID(closedStream(event).PeerID))
		}
	}
}

func (g *gossip) command(node host.Host, words []string) (string, error) {
	if len(words) < 2 || words[0] == "dial" {
		return command(node, words)
	}
	verb, name := words[0], words[1]
	switch verb {
	case "subscribe":
		return "", g.subscribe(name)
	case "unsubscribe":
		g.subscriptions[name].Cancel()
		return "", nil
	case "publish":
		return "", g.publish(name, words[2:])
	case "identified":
		id, err := peer.Decode(name)
		agent, _ := node.Peerstore().Get(id, "AgentVersion")
		return strconv.FormatBool(agent != nil), err
	case "subscribers":
		return list(g.router.ListPeers(name)), nil
	}
	g.mutex.Lock()
	defer g.mutex.Unlock()
	switch verb {
	case "received":
		return strings.Join(g.received[name], " "), nil
	case "mesh":
		return list(slices.Collect(maps.Keys(g.meshes[name]))), nil
	case "version":
		return g.protocols[name], nil
	}
	return "", fmt.Errorf("unknown command: %q", words)
}

func list(peers []peer.ID) string {
	return strings.Trim(fmt.Sprint(peers), "[]")
}

func (g *gossip) subscribe(name string) error {
	if g.topics[name] == nil {
		topic, err := g.router.Join(name)
		if err != nil {
			return err
		}
		g.topics[name] = topic
	}
	subscription, err := g.topics[name].Subscribe(pubsub.WithBufferSize(queueLength))
	if err != nil {
		return err
	}
	g.subscriptions[name] = subscription
	go g.collect(subscription)
	return nil
}

func (g *gossip) collect(subscription *pubsub.Subscription) {
	for {
		message, err := subscription.Next(context.Background())
		if err != nil {
			return
		}
		entry := fmt.Sprintf("%s:%d@%s", strings.TrimRight(string(message.Data), "."), len(message.Data), message.GetFrom())
		g.mutex.Lock()
		g.received[message.GetTopic()] = append(g.received[message.GetTopic()], entry)
		g.mutex.Unlock()
	}
}

func (g *gossip) publish(name string, messages []string) error {
	for _, message := range messages {
		text, digits, _ := strings.Cut(message, ":")
		length, err := strconv.Atoi(digits)
		if err != nil {
			return err
		}
		// An empty message stays nil, which leaves out the payload field.
		data := append([]byte(nil), text+strings.Repeat(".", length-len(text))...)
		if err := g.topics[name].Publish(context.Background(), data); err != nil {
			return err
		}
	}
	return nil
}
