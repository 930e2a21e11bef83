import { defineConfig } from "vitest/config";

// All test files share one database, so they must not run at the same time.
export default defineConfig({ test: { setupFiles: ["./isolation.mjs"], fileParallelism: false } });
