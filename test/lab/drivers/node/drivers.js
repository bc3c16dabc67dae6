// Writes through a pool of mysql2 and prints a line for each attempt. The argument is a file
// that describes the client; Client in ../client.go says what is in it.

'use strict';

const fs = require('fs');
const mysql = require('mysql2/promise');

const client = JSON.parse(fs.readFileSync(process.argv[2], 'utf8'));

// A setting as an option has it: a number or a truth value, if it looks like one.
function value(text) {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

const settings = {};
for (const where of ['driver', 'pool']) {
  for (const [key, text] of Object.entries(client.settings?.[where] ?? {})) {
    settings[key] = value(text);
  }
}

// These are no options of the pool: one is of each statement, one is the first on a connection.
const { timeout, connection: first } = settings;
delete settings.timeout;
delete settings.connection;

const pool = mysql.createPool({
  host: client.host,
  port: client.port,
  user: client.user,
  password: client.password,
  database: client.database,
  connectionLimit: client.pool,
  ...settings,
});

if (first) {
  pool.on('connection', (connection) => connection.query(first, (err) => err && connection.destroy()));
}

const now = () => performance.timeOrigin + performance.now();

async function write(worker) {
  for (let n = 1; ; n++) {
    const line = { client: client.number, worker, n, start: now() };
    let stage = 'borrow';
    let error = null;
    try {
      const connection = await pool.getConnection();
      stage = 'execute';
      try {
        const sql = `INSERT INTO ${client.table} (client, worker, n) VALUES (${client.number}, ${worker}, ${n})`;
        await connection.query({ sql, timeout });
      } finally {
        connection.release();
      }
    } catch (e) {
      error = e;
    }

    Object.assign(line, { end: now(), ok: error === null });
    if (error !== null) {
      // The server's errors have positive numbers, those of the system negative ones.
      Object.assign(line, { stage, code: Math.max(error.errno ?? 0, 0), text: `${error.code}: ${error.message}` });
    }
    fs.writeSync(1, JSON.stringify(line) + '\n');
    await new Promise((done) => setTimeout(done, client.pause_ms));
  }
}

for (let worker = 0; worker < client.workers; worker++) {
  write(worker);
}
