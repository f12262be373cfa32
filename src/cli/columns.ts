export { inColumns } from '../conditions/columns.ts'
