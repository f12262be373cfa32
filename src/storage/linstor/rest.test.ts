import { expect, it } from 'vitest'
import { linstorAt } from './rest.ts'

it.each(['apiVersion: v1\nkind: Secret\n', 'null', '{"data":null}'])(
  'a Secret that is %j is answered with the form of a right one',
  (secret) => {
    expect(() => linstorAt({ url: 'https://localhost:3371', secret })).toThrow('kubectl get secret NAME -o json')
  },
)
