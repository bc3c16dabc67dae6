// The parts of Sphinx's searchtools.js that search.js uses.
type SearchResult = [page: string, title: string, anchor: string, description: string | null, score: number, file: string, kind: string];

declare var splitQuery: (query: string) => string[];
declare const Scorer: { title: number; score(result: SearchResult): number };
declare const Search: {
  _index: { alltitles: Record<string, [page: number, id: string | null][]>; docnames: string[]; filenames: string[]; titles: string[] };
  _parseQuery(query: string): [query: string, ...terms: Set<string>[]];
  _performSearch(query: string, ...terms: Set<string>[]): SearchResult[];
};
