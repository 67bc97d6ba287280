// The arrows of the picture: from producers to the leader of a partition, and from there to members.
//
// CSS places the boxes, and this module measures them. A box names its partitions in `data-writes` or
// `data-reads`. An arrow passes the other nodes between two rows: writes above the followers, and reads below.

import { svg } from "../dom.js";

/** In pixels: the distance from the followers, the width of the bend beside a leader, and the arrowhead. */
const [CLEARANCE, BEND, HEAD] = [6, 38, 7];
/** The distance between two cut links, as in cluster.css. */
const LANE = 12;

/** Return Kafka's name of a partition. It contains no space. */
export function partitionName(topic, index) {
  return `${topic}-${index}`;
}

/** Return the arrows for the boxes in an element, and its cut links, each as { kind, partition, colour, line, end }. */
export function measureWires(grid, links) {
  const origin = grid.getBoundingClientRect();
  const boxOf = (element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    const [left, top] = [Math.round(x - origin.x), Math.round(y - origin.y)];
    return { left, top, right: left + Math.round(width), bottom: top + Math.round(height), middle: top + Math.round(height / 2) };
  };
  const all = (selector) => [...grid.querySelectorAll(selector)];
  const nodes = all(".node").map(boxOf);
  // An arrow ends only at a replica that serves it.
  const replicas = (selector) => new Map(all(selector).map((each) => [each.dataset.partition, boxOf(each)]));
  const kinds = [
    ["writes", toLeader, replicas(".replica.leader")],
    ["reads", fromLeader, replicas(".replica:is(.leader, .stalled, .readonly)")],
  ];
  const arrows = kinds.flatMap(([kind, route, leaders]) => (
    all(`[data-${kind}]`).flatMap((client) => (
      client.dataset[kind].split(" ").filter((name) => leaders.has(name)).map((partition) => ({
        kind,
        partition,
        colour: client.style.getPropertyValue("--key"),
        ...through(route(boxOf(client), leaders.get(partition), nodes)),
      }))
    ))
  ));
  const cuts = links.map((pair) => pair.map((id) => grid.querySelector(`[data-node="${id}"]`)))
    .filter((pair) => pair.every(Boolean)).map((pair, lane) => cutLink(...pair.map(boxOf), lane));
  return [...arrows, ...cuts];
}

/** A line below two nodes, in a lane of its own. Its `end` is the place of the cross. */
function cutLink(one, other, lane) {
  const [from, to] = [one, other].map(({ left, right }) => (left + right) / 2 + (lane % 5 - 2) * LANE);
  const y = one.bottom + (lane + 1) * LANE;
  return { kind: "cut", line: `M${from},${one.bottom} V${y} H${to} V${other.bottom}`, end: [(from + to) / 2, y] };
}

function toLeader(producer, leader, [first]) {
  const lane = leader.top - CLEARANCE;
  const detour = leader.left > first.right ? [[first.left, lane], [leader.left - BEND, lane]] : [];
  return [[producer.right, producer.middle], ...detour, [leader.left - HEAD, leader.middle]];
}

function fromLeader(member, leader, nodes) {
  const [lane, last] = [leader.bottom + CLEARANCE, nodes.at(-1)];
  const detour = leader.right < last.left ? [[leader.right + BEND, lane], [last.right, lane]] : [];
  return [[leader.right, leader.middle], ...detour, [member.left - HEAD, member.middle]];
}

/** Return a smooth line that is horizontal at each of the points. */
function through(points) {
  const curves = points.slice(1).map(([x, y], index) => {
    const [fromX, fromY] = points[index];
    const half = (fromX + x) / 2;
    return `C${half},${fromY} ${half},${y} ${x},${y}`;
  });
  return { line: `M${points[0]} ${curves.join(" ")}`, end: points.at(-1) };
}

/** Draw the arrows. The boxes say the same in words, for screen readers and narrow screens. */
export function drawWires(wires) {
  return svg("svg", { key: "wires", class: "wires", "aria-hidden": "true" }, wires.map(({ kind, partition, colour, line, end }) => (
    svg("g", { class: `wire-${kind}`, style: { "--key": colour }, "data-partition": partition },
      svg("path", { class: "line", d: line }),
      kind === "cut" ? svg("path", { class: "cross", d: `M${end} m-5,-5 l10,10 m0,-10 l-10,10` }) : svg("path", { d: `M${end} m-1,-4.5 l${HEAD + 1},4.5 l${-HEAD - 1},4.5 z` }))
  )));
}
