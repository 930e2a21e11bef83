//! A dependency graph whose edges mean "must have happened before". Any cycle in it is a consistency
//! violation.

use std::collections::VecDeque;

/// The reason why one node of the graph must precede another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dependency {
    /// Both transactions appended to the list with this ID, and the first one's element comes first.
    WriteWrite(u32),
    /// The second transaction read the first one's write to the list.
    WriteRead(u32),
    /// The first transaction did not see the second one's write to the list.
    ReadWrite(u32),
    /// The first operation ended before the second one began.
    RealTime,
    /// Both operations ran on the same connection, in this order.
    Session,
    /// A transaction's reads precede its own commit.
    SameTransaction,
    /// The first transaction wrote the list version that the second one extended. Under snapshot isolation,
    /// that version must be in the second transaction's snapshot.
    Unchanged(u32),
}

/// A directed graph with numbered nodes. The caller keeps track of which transaction snapshot or commit each
/// number represents.
#[derive(Debug, Default)]
pub(super) struct DependencyGraph {
    edges: Vec<Vec<(u32, Dependency)>>,
}

impl DependencyGraph {
    pub(super) fn add_node(&mut self) -> u32 {
        self.edges.push(Vec::new());
        u32::try_from(self.edges.len() - 1).expect("the number of nodes fits in u32")
    }

    pub(super) fn add_edge(&mut self, from: u32, to: u32, dependency: Dependency) {
        if from != to {
            self.edges[from as usize].push((to, dependency));
        }
    }

    /// Returns one short cycle per strongly connected component, and at most `limit` cycles.
    pub(super) fn cycles(&self, limit: usize) -> Vec<Vec<(u32, Dependency)>> {
        let components = self.strongly_connected_components();
        let mut component_ids = vec![u32::MAX; self.edges.len()];
        let cyclic_components: Vec<Vec<u32>> =
            components.into_iter().filter(|part| part.len() > 1).take(limit).collect();
        for (number, component) in (0..).zip(&cyclic_components) {
            for node in component {
                component_ids[*node as usize] = number;
            }
        }
        (0..)
            .zip(&cyclic_components)
            .map(|(number, component)| self.find_short_cycle(component, number, &component_ids))
            .collect()
    }

    /// Returns a short cycle in a strongly connected component: the shortest one through any of a limited
    /// number of its nodes.
    fn find_short_cycle(
        &self,
        component: &[u32],
        number: u32,
        component_ids: &[u32],
    ) -> Vec<(u32, Dependency)> {
        const START_NODES_MAX: usize = 64;
        let found = component
            .iter()
            .take(START_NODES_MAX)
            .filter_map(|start| self.shortest_cycle_through(*start, number, component_ids));
        found.min_by_key(Vec::len).expect("every node of a component is on a cycle")
    }

    /// Returns the shortest cycle through `start`, as pairs of a node and its outgoing dependency.
    fn shortest_cycle_through(
        &self,
        start: u32,
        number: u32,
        component_ids: &[u32],
    ) -> Option<Vec<(u32, Dependency)>> {
        let mut came_from = std::collections::HashMap::new();
        let mut waiting = VecDeque::from([start]);
        while let Some(node) = waiting.pop_front() {
            for (to, dependency) in &self.edges[node as usize] {
                if component_ids[*to as usize] != number || came_from.contains_key(to) {
                    continue;
                }
                came_from.insert(*to, (node, *dependency));
                if *to != start {
                    waiting.push_back(*to);
                    continue;
                }
                let mut cycle = Vec::new();
                let mut at = start;
                loop {
                    let (before, dependency) = came_from[&at];
                    cycle.push((before, dependency));
                    at = before;
                    if at == start {
                        cycle.reverse();
                        return Some(cycle);
                    }
                }
            }
        }
        None
    }

    /// Finds the strongly connected components with Tarjan's algorithm. The implementation is iterative,
    /// because recursion could overflow the stack on a long transaction history.
    fn strongly_connected_components(&self) -> Vec<Vec<u32>> {
        const UNVISITED: u32 = u32::MAX;
        let count = self.edges.len();
        let (mut index, mut low) = (vec![UNVISITED; count], vec![0_u32; count]);
        let (mut on_stack, mut stack) = (vec![false; count], Vec::new());
        let (mut next, mut components) = (0_u32, Vec::new());
        let mut work: Vec<(u32, usize)> = Vec::new();
        for root in 0..count {
            if index[root] != UNVISITED {
                continue;
            }
            work.push((u32::try_from(root).expect("nodes are numbered by u32"), 0));
            while let Some((node, at)) = work.pop() {
                let here = node as usize;
                if at == 0 {
                    (index[here], low[here]) = (next, next);
                    next += 1;
                    stack.push(node);
                    on_stack[here] = true;
                }
                if let Some((to, _)) = self.edges[here].get(at) {
                    work.push((node, at + 1));
                    let there = *to as usize;
                    if index[there] == UNVISITED {
                        work.push((*to, 0));
                    } else if on_stack[there] {
                        low[here] = low[here].min(index[there]);
                    }
                    continue;
                }
                if let Some((parent, _)) = work.last() {
                    let parent = *parent as usize;
                    low[parent] = low[parent].min(low[here]);
                }
                if low[here] == index[here] {
                    let mut component = Vec::new();
                    while let Some(member) = stack.pop() {
                        on_stack[member as usize] = false;
                        component.push(member);
                        if member == node {
                            break;
                        }
                    }
                    components.push(component);
                }
            }
        }
        components
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(edges: &[(u32, u32)]) -> DependencyGraph {
        let mut graph = DependencyGraph::default();
        for _ in 0..8 {
            graph.add_node();
        }
        for (from, to) in edges {
            graph.add_edge(*from, *to, Dependency::RealTime);
        }
        graph
    }

    #[test]
    fn acyclic_graph_has_no_cycles() {
        assert!(graph(&[(0, 1), (1, 2), (0, 2), (3, 2), (2, 7)]).cycles(9).is_empty());
    }

    #[test]
    fn shortest_cycle_of_each_component_is_found() {
        let found = graph(&[(0, 1), (1, 2), (2, 3), (3, 0), (2, 0), (4, 5), (5, 4), (0, 4)]).cycles(9);
        let mut lengths: Vec<usize> = found.iter().map(Vec::len).collect();
        lengths.sort_unstable();
        assert_eq!(lengths, [2, 3]);
    }
}
